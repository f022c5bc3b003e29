#!/usr/bin/perl
#
# reaper.t - on one server, the keys of a lease go when it ends, and not before.
#
# Why so: nobody reads these keys or writes anything, so the server has to act by itself. It must also do so after its
# reaper was killed, after a restart and after a restore. A key that loses its lease on the way would stay for ever.
#
use strict;
use warnings;
use MIME::Base64 qw(encode_base64);
use Test::More;
use Time::HiRes qw(time);
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Backup;
use Kvd::Leases;
use Kvd::Redis;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init(port => keep_port())->start;
my $leases = Kvd::Leases->new($node);

sub metric { return $node->client->stats("leases.$_[0]")->{"leases.$_[0]"} }
sub reaper { return ($node->children->{reaper} // [])->[0] }
sub expires { my ($n, $what) = @_; return ok(poll_until(sub { metric('expired') >= $n }, 60, $what), $what) }

ok(!reaper(), 'a server without leases has no reaper');
my $long = $leases->grant('1h');
$leases->put($_, 1, $long) for qw(append bit field float incr persist keep set expire);
$leases->brief('brief');
expires(1, 'a lease expires on an idle server');
ok(!$leases->has('brief'), '... and its key is gone');
is(metric('open'), 1, '... and the other lease is left');

my $killed = $node->kill9('reaper');
$leases->brief('later');
expires(2, 'a lease expires after the reaper was killed');
isnt(reaper(), $killed, '... by a new reaper');

# --- commands that rewrite a value ------------------------------------------------------------------------
my $redis = Kvd::Redis->new($node->port);
my @commands = ([qw(APPEND append 2)], [qw(SETBIT bit 1 1)], [qw(BITFIELD field SET u8 0 65)],
	[qw(INCRBYFLOAT float 0.5)], [qw(INCR incr)], [qw(PERSIST persist)], [qw(SET keep 2 KEEPTTL)], [qw(SET set 2)],
	[qw(EXPIRE expire 3600)]);
my @stay = qw(append bit field float incr keep persist);
$redis->call(@$_) for @commands;
is_deeply($leases->keys($long), \@stay, 'only SET and EXPIRE take a key off its lease');
$leases->put($_, 1, $long) for qw(set expire);
$redis->ask(['MULTI'], @commands, ['EXEC']);
is_deeply($leases->keys($long), \@stay, '... also inside MULTI');

# --- a restart, the tools, a restore ----------------------------------------------------------------------
my $repo = Kvd::Backup->new('repo');
$node->client->checkpoint;
my $began = time;
my $before = $leases->left($long);
$leases->brief('outage', '3s');
is($node->kvctl('backup', $repo->dir)->{code}, 0, 'a backup');
$node->stop;
my $stopped = time;

like(run_command(kvd_bin('kv_sstdump'), 'scan', '--attributes', $node->dir)->{out},
	qr/^user\tincr\t.*\tdistance=\d+ created=\d+ counter=3 lease=$long$/m, 'kv_sstdump shows attributes');
my $ops = run_command(kvd_bin('kv_waldump'), '--ops', $node->dir)->{out};
like($ops, qr/\tlease\tsystem\t.*\tgrant\t/, 'kv_waldump shows a grant');
like($ops, qr/\tput_counted\tuser\tincr\t1\t1\t\tlease=$long\t/, '... a put on a lease');
like($ops, qr/\trelease\tuser\tbrief\t/, '... and its end');
is(run_command(kvd_bin('kvd'), '-D', $node->dir, '--check')->{code}, 0, 'kvd --check finds nothing');

my $restored = Kvd::Leases->new($repo->restore->{node}->start);
ok(poll_until(sub { !$restored->has('outage') }, 60, 'the key to go'), 'a restored lease ends');
is_deeply($restored->keys($long), \@stay, '... and one that lives has its keys');

poll_until(sub { time > $stopped + 3 }, 10, 'an outage that is longer than the TTL');
my $outage_ms = (time - $stopped) * 1000;
$node->start;
my $aged = $before - $leases->left($long);
my $wall_ms = (time - $began) * 1000;
ok($aged > 0 && $aged < 1.1 * ($wall_ms - $outage_ms) + 100, 'a lease does not age while the server is down')
	or diag "it aged $aged of $wall_ms ms, with an outage of $outage_ms ms";
ok(poll_until(sub { !$leases->has('outage') }, 60, 'the key to go'), 'a lease from before the start ends');

# --- users ------------------------------------------------------------------------------------------------
my %grants = (root => ['--admin'], anna => ['app:=rw'], bert => ['app:=rw']);
my %as;
for my $user (qw(root anna bert)) {
	my $password = $node->kvctl('user', 'add', $user, @{ $grants{$user} })->{out} =~ s/\n//r;
	$as{$user} = Kvd::Leases->new($node, 'Authorization: Basic ' . encode_base64("$user:$password", ''));
}
my $hers = $as{anna}->grant('1h');
is($as{anna}->renew($hers), 'OK', 'a user renews her lease');
is($as{bert}->renew($hers), 'DENIED', '... another one does not');
is($as{bert}->revoke($hers), 'DENIED', '... nor revokes it');
is($as{root}->put('secret', 1, $hers), 'OK', '... but may put keys on it');
is_deeply($as{anna}->keys($hers), [], 'she does not see a key that she may not read');
is_deeply([ map { $_->{id} } @{ $as{anna}->json('', GET => 'lease')->{leases} } ], [$hers], '... nor other leases');
is($as{root}->revoke($hers), 'OK', 'an administrator revokes it');
ok(!$as{root}->has('secret'), '... and its keys are gone with the answer');

done_testing();
