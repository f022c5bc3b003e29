#!/usr/bin/perl
#
# collections.t - collections survive failovers, kills and moves between shards while clients write to them.
#
# Why so: a head and its parts are entries of two keyspaces. A move copies them at different moments, and the sweeper
# deletes parts on its own. If the two ever disagree, a list has a hole. So each acknowledged push must be exactly where
# its answer said, while collections are built, trimmed and deleted all the time.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Handle;
use POSIX ();
use Time::HiRes qw(sleep);
use Kvd::Cluster;
use Kvd::Parts;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

use constant { CLIENTS => 3, PROGRESS => 20, PAUSE_S => 0.04, LARGE => 'x' x 3000 };

seed();
$SIG{PIPE} = 'IGNORE';
$ENV{KVD_TEST_TYPE_LIMITS} = '4,64,64,4,8,200';

# Returns a line for the token: the length that it was told, "refused", or "unknown".
sub push_token
{
	my ($c, $token) = @_;
	my @churn = (([ 'RPUSH', '{bar}churn', 1 .. 15 ], [qw(LTRIM {bar}churn 10 -1)]) x 4, [qw(DEL {bar}churn)],
		[qw(COPY {bar}hash {bar}copy REPLACE)]);
	my @answers = eval {
		$c->ask($churn[ rand @churn ], ['MULTI'], [ 'RPUSH', '{bar}tokens', $token ], [ 'SADD', '{bar}seen', $token ],
			['EXEC']);
	};
	my $answer = $answers[-1] // 'outcome unknown';
	my $told = $answer =~ /\A\*2\r\n:(\d+)/ ? $1 : $answer =~ /outcome unknown/ ? 'unknown' : 'refused';
	return "$token $told\n";
}

sub client_loop
{
	my ($no, $path, $stop, @ports) = @_;
	open my $out, '>>', $path or die "cannot write $path: $!\n";
	$out->autoflush(1);
	my ($c, $n) = (undef, 0);
	while (!$$stop) {
		sleep PAUSE_S;
		$c ||= eval { Kvd::Redis->new($ports[ rand @ports ]) } or next;
		my $line = push_token($c, "$no." . ++$n);
		print $out $line;
		$c = undef if $line =~ /unknown|refused/;
	}
	return;
}

sub check_all
{
	my ($name, $lines, $port) = @_;
	my $r = Kvd::Redis->new($port);
	my $tokens = $r->call(qw(LRANGE {bar}tokens 0 -1));
	my %at = map { ($tokens->[$_] => $_ + 1) } 0 .. $#$tokens;
	my @wrong;
	while ($lines =~ /^(\S+) (\w+)$/mg) {
		my ($token, $told, $is) = ($1, $2, $at{$1} // 'refused');
		push @wrong, "$token was told $told, and is $is" if $told ne 'unknown' && $told ne $is;
	}
	is_deeply([ splice @wrong, 0, 10 ], [], "$name: each token is where its answer said");
	is_deeply([ sort @{ $r->call(qw(SMEMBERS {bar}seen)) } ], [ sort @$tokens ], '... and in the set, once');
	is(contents($r, "{bar}$_"), expected($_, 150), "the $_ is intact") for @TYPES;
	is(contents($r, '{bar}copy'), expected('hash', 150), '... and so is the staged copy');
	like(contents($r, '{bar}churn'), qr/\A(?:none|list)/, '... and the list that is trimmed');
	return;
}

# Calls $faults while clients write at these nodes. It gets a function that waits until they have made progress.
sub with_clients
{
	my ($name, $nodes, $faults) = @_;
	my ($path, $parent, @pids) = (test_dir() . "/$name.tokens", $$);
	my @ports = map { $_->port } @$nodes;
	my $r = Kvd::Redis->new($ports[0]);
	fill($r, $_, "{bar}$_", 150) for @TYPES;
	$r->call(qw(COPY {bar}hash {bar}copy));
	spew($path, '');
	for my $no (1 .. CLIENTS) {
		my $seed = int rand 2**31;
		push @pids, fork // die "cannot fork: $!\n";
		next if $pids[-1] != 0;
		Kvd::Test::die_with_parent($parent);
		srand $seed;
		my $stop = 0;
		$SIG{TERM} = sub { $stop = 1 };
		POSIX::_exit(eval { client_loop($no, $path, \$stop, @ports); 1 } ? 0 : 1);
	}
	my $progress = sub {
		my $from = -s $path || 0;
		poll_until(sub { (() = slurp($path, $from) =~ / \d+$/mg) >= PROGRESS }, 120, 'pushes to be acknowledged');
	};
	$progress->();
	$faults->($progress);
	$progress->();
	kill 'TERM', @pids;
	is_deeply([ map { waitpid $_, 0; $? } @pids ], [ (0) x CLIENTS ], "$name: the clients end");
	return slurp($path);
}

say_why('a leader is cut off with a tail that others never get, and another one is killed');
my $three = Kvd::Cluster->new(nodes => 3, election => 500, letter => 'c')->start;
$three->wait_leader;
my $lines = with_clients('failover', [ $three->nodes ], sub {
	my ($progress) = @_;
	my $old = $three->wait_leader;
	$three->isolate($old);
	$three->wait_leader(not => [$old]);
	$three->heal;
	$progress->();
	$old = $three->wait_leader;
	$old->kill9($_) for qw(backend reaper);
	$progress->();
	$old = $three->wait_leader;
	$three->kill9($old);
	$three->start_node($old);
});
($three->followers)[0]->client->checkpoint(compact => 1);
poll_until(sub { eval { wait_swept($three->wait_leader) } }, 120, 'the last leader to sweep');
check_all('failover', $lines, $three->wait_leader->port);
my $check;
$three->wait_for(sub {
	$check = $three->kvctl({ timeout => 60 }, qw(--timeout 30s cluster check));
	return $check->{code} == 0 || $check->{err} =~ /differ/;
}, 120, 'a comparison of the replicas');
like($check->{out}, qr/ 3 of 3 nodes hold the same /, 'the hashes of the replicas agree');
$three->stop_node($_, 'fast') for $three->nodes;

say_why('the keys move between shards, and their parts fill several pages');
my ($links, %shard) = Kvd::Shards::clusters(a => 1, b => 1);
my @all = map { $_->nodes } @shard{qw(a b)};
my $both = Kvd::Shards->of(@all);
my $slots = join '-', map { Kvd::Shards::slot('bar') + $_ } -1000, 1000;
sub ctl { return run_command(kvd_bin('kvctl'), '-u', $both->uri('timeout=60s'), 'shard', @_) }
sub owner { return ctl('--format', 'tsv')->{out} =~ /^b\t.*\b$slots\b/m ? 'b' : 'a' }
my $r = Kvd::Redis->new($all[0]->port);
$r->call('RPUSH', '{bar}large', (LARGE) x 100) for 1 .. 20;
fill($r, 'set', '{b}stays', 50);
$lines = with_clients('moves', \@all, sub {
	my ($progress) = @_;
	for my $to (qw(b a b)) {
		is(ctl('move', $to, $slots)->{code}, 0, "to $to");
		Kvd::Shards::wait_moves($all[0]);
		poll_until(sub { owner() eq $to }, 60, "the map to name shard $to");
		$progress->();
	}
});
wait_swept($_) for @all;
check_all('moves', $lines, $all[1]->port);
is(Kvd::Redis->new($all[1]->port)->call(qw(KVD VERIFY {bar}large)), 2000, 'the large list has all its parts');
is(contents($r, '{b}stays'), expected('set', 50), 'what has not moved is still there');
$_->config('set', 'history_retention=0'), $_->config('set', 'snapshot_retention=0') for $all[0]->client;
poll_until(sub {
	my $c = $all[0]->client;
	$c->put('{b}tick', 1);
	$c->checkpoint(compact => 1);
	my $bytes = 0;
	$bytes += -s for glob $all[0]->dir . '/tables/*';
	return $bytes < 1_000_000;
}, 120, 'the source to drop the parts');
pass('the source drops the parts');
is($shard{$_}->stop_node($shard{$_}->nodes, 'fast'), 0, "shard $_ stops") for qw(a b);
done_testing;
