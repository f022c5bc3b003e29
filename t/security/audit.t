#!/usr/bin/perl
#
# audit.t - audit_log: who changed users, settings and nodes, and who touched keys that are audited.
#
# Why so: such a log is read when something has gone wrong, by people who were not there. So a way in that it forgets is
# worth more to who misuses it than no log at all: each protocol is tried. And it is kept longer than the data, and read
# by more people, so no key and no value may be in it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;

seed();
$ENV{HOME} = test_dir(); # no ~/.kvpass
my $node = Kvd::Test->new('main')
	->init(audit_log => 'audit.log', audit_keys => 'secret: pay\x20roll')->start;
my $file = $node->dir . '/audit.log';

sub local_ctl { return run_command(kvd_bin('kvctl'), '-D', $node->dir, '--timeout', '50s', @_) }

# Lines since the last call, as "user action object result", and how often if that is said.
my $seen = 0;
sub new_lines
{
	my $text = substr slurp($file), $seen;
	$seen += length $text;
	return map {
		my %f = /"(\w+)":"?([^",}]*)"?/g;
		join ' ', grep { length } @f{qw(user action object times result)};
	} split /\n/, $text;
}
sub told { my ($what, @lines) = @_; return is_deeply([ new_lines() ], \@lines, $what) }

chomp(my $password = local_ctl('user', 'add', 'ann', 'secret:=rw', 'secret:x:=r', '--monitor')->{out});
chomp(my $boss = local_ctl('user', 'add', 'boss', '--admin')->{out});
new_lines();
my $c = $node->client(user => 'ann', password => $password);
my $redis = Kvd::Redis->new($node->port);
my @as = (fields => [ 'Authorization: Basic ' . encode_base64("ann:$password", '') ]);
sub http { return Kvd::Http->new($node->port)->ask(@_)->{code} }
sub ask { return http(@_, @as) }
$redis->call('AUTH', 'ann', $password);
new_lines();

say_why('keys of the prefixes, by every protocol');
$c->put('secret:KEY', 'VALUE');
$c->get('secret:KEY');
$c->get('secret:ABSENT');
told('the binary protocol', 'ann write key secret: OK', 'ann read key secret: OK', 'ann read key secret: NOT_FOUND');
is(ask(PUT => '/v1/kv/secret:KEY', body => 'VALUE'), 204, 'HTTP writes');
is(ask(GET => '/v1/kv/secret:KEY'), 200, '... and reads');
is_deeply([ grep { !/login/ } new_lines() ], [ 'ann write key secret: OK', 'ann read key secret: OK' ], 'HTTP');
$redis->call('SET', 'secret:KEY', 'VALUE');
$redis->call('GET', 'secret:KEY');
$redis->call('MGET', map {"secret:KEY$_"} 1 .. 3);
$redis->call('INCR', 'secret:NUMBER');
$redis->call('DEL', 'secret:KEY');
my @lines = new_lines();
is("@lines[0 .. 2]", 'ann write key secret: OK ann read key secret: OK ann read key secret: 3 NOT_FOUND',
	'Redis; what comes together is one line with a number');
is(scalar(grep {$_ eq 'ann write key secret: OK'} @lines), 2, '... also an increment');
is($lines[-1], 'ann delete key secret: OK', '... and a deletion');
$redis->ask([ 'MULTI' ], [ 'SET', 'secret:KEY', 1 ], [ 'EXEC' ]);
told('a transaction', 'ann write key secret: OK');

say_why('ranges that have such keys');
local_ctl('scan', 'secret:');
local_ctl('count');
local_ctl('scan', 'other:');
local_ctl('del', '--prefix', 'secret:', '--yes');
@lines = grep { !/login/ } new_lines();
is($lines[0], '#local read range secret: OK', 'a scan of the prefix');
is_deeply([ sort @lines[ 1, 2 ] ], [ '#local read range pay roll OK', '#local read range secret: OK' ],
	'one of everything meets both');
my $undo = qr/#local range deletion kvctl restore --at \d+ --missing --database 0 --prefix 'secret:' OK/;
like("@lines[3 .. $#lines]", qr/\A(?:#local (?:measure|read) range secret: OK )*$undo #local delete range secret: OK\z/,
	'the range is deleted; others are not noted');

say_why('what is refused');
$c->put('secret:x:KEY', 'VALUE');
told('a key', 'ann write key secret: DENIED');
like(slurp($file), qr/"detail":"user ann may not write this key: the grant for \\"secret:x:\\" is r"/, '... and why');
$c->put('elsewhere', 'VALUE');
told('a key that is not audited', 'ann refused DENIED');

say_why('changes of settings, by every protocol');
my @admin = (fields => [ 'Authorization: Basic ' . encode_base64("boss:$boss", '') ]);
local_ctl('config', 'set', 'log_level', 'info');
$redis->call('AUTH', 'boss', $boss);
$redis->call('CONFIG', 'SET', 'timeout', 600);
is(http(PUT => '/v1/settings', @admin, body => '{"log_level":"log"}'), 200, 'by HTTP');
@lines = grep { !/login/ } new_lines();
is_deeply(\@lines, [ '#local config set log_level=info OK', 'boss config set idle_timeout=600000ms OK',
	'boss config set log_level=log OK' ], 'each is noted, with its value');
my $r = local_ctl('config', 'set', 'audit_keys', '');
like($r->{err}, qr/protects this node from clients/, 'nobody switches the audit off from afar');
$r = local_ctl('config', 'set', 'audit_log', '');
isnt($r->{code}, 0, '... in no way');
is(scalar(() = join(' ', new_lines()) =~ /config set audit_\w+= BAD_SETTING/g), 2, '... and who tries is noted');
like(local_ctl(qw(config set http_hosts http://ann:sesame@proxy))->{err}, qr/with a password/, 'no setting has one');
like(join(' ', new_lines()), qr{http://ann:\*\*\*\@proxy BAD_SETTING}, '... and the audit log hides it');

say_why('users, tokens, nodes, copies of all data');
local_ctl('user', 'grant', 'ann', 'b=r');
local_ctl('token', 'add', 'ann');
local_ctl('auth', 'required');
local_ctl('cluster', 'remove', 'nobody');
local_ctl('checkpoint');
is(local_ctl('backup', test_dir() . '/repo')->{code}, 0, 'a backup');
my $all = join '; ', grep { !/login/ } new_lines();
like($all, qr/\A#local user change ann grant=b=r OK; #local token add ann hash OK; /, 'users, tokens');
like($all, qr/; #local auth mode=required OK; /, '... and who has to log in');
like($all, qr/; #local cluster remove nobody BAD_REQUEST; /, 'nodes');
like($all, qr/; #local copy all data OK/, 'a backup');

say_why('nothing but who and what');
unlike(slurp($file), qr/KEY|VALUE|\Q$password\E|\Q$boss\E/, 'no key, no value, no password');

say_why('without the setting only changes are noted');
my $conf = slurp($node->dir . '/kvd.conf') =~ s/^audit_keys.*\n//mr;
spew($node->dir . '/kvd.conf', $conf);
is(run_command(kvd_bin('kvctl'), '-D', $node->dir, 'reload')->{code}, 0, 'it can be changed while the server runs');
poll_until(sub { $c->put('secret:KEY', 'VALUE'); return !new_lines() }, 60, 'it to count');
pass('then keys are nobody\'s business');
is($node->stop, 0, 'stop');
done_testing;
