#!/usr/bin/perl
#
# key_counts.t - each number of keys is right after overwrites, deletions, expiry and moves, and INFO walks few.
#
# Why so: history keeps old versions, which estimates count. With lowered bounds, 20,000 keys are beyond those of
# INFO's exact count. A busy machine may not finish a count within a request's wait, so those numbers are polled.
#
use strict;
use warnings;
use JSON::PP;
use List::Util qw(sum);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Test;

sub in_batches
{
	my ($c, $command, $thousands, @value) = @_;
	$c->call($command, map { (sprintf('k%06d', $_), @value) } 1000 * $_ .. 1000 * $_ + 999) for @$thousands;
	return;
}

sub keys_in { my $database = $_[1] // 0; return ($_[0] =~ /^db$database:keys=(\d+)/m)[0] // 0 }
sub page { return decode_json(Kvd::Http->new($_[0]->port)->ask(GET => $_[1])->{body}) }

subtest 'more keys than one scan takes' => sub {
	my $node = Kvd::Test->new('large')->init(stuck_timeout => '10min')->start;
	my $c = Kvd::Redis->new($node->port);
	in_batches($c, 'MSET', [ 0 .. 269, 0 .. 99 ], '');
	is($c->call('DBSIZE'), 270_000, 'DBSIZE is exact');
	is(keys_in($c->call(qw(INFO keyspace))), 270_000, '... and so is INFO keyspace');
	ok(poll_until(sub { keys_in($c->call('INFO')) == 270_000 }, 60, 'a count'), 'INFO gets the count of the reaper');
	my $point = Kvd::StopPoint->new(dbsize => 'any');
	$c->send_bytes(Kvd::Redis::encoded('DBSIZE'));
	$point->wait_held;
	sleep 30;    # the time limit is under test
	$point->release;
	like($c->answer, qr/\A-ERR DBSIZE could not count .* INFO/,
		'a DBSIZE that takes too long is refused, and names INFO');
	my $reaper = $node->children->{reaper}[0];
	kill 'STOP', $reaper;
	$c->call(qw(SET one more));
	is(keys_in($c->call('INFO')), 270_000, '... and does not count by itself');
	is($node->kvctl(qw(del --prefix one --yes))->{code}, 0, 'a small range is deleted');
	is(keys_in($c->call('INFO')), 270_000, '... and the count stays');
	cmp_ok(0 + $node->kvctl(qw(count --estimate --prefix k))->{out}, '<', 271_000, '... and bounds that of a prefix');
	$c->ask([qw(SELECT 1)], [qw(MSET a 1 b 2)]);
	is(keys_in($c->call('INFO'), 1), 2, 'INFO counts a database with few keys by itself');
	$c->ask([qw(PEXPIRE a 300)], [qw(HSETEX h PX 300 FIELDS 1 f v)], ['INFO']);
	poll_until(sub { !$c->call(qw(EXISTS a h)) }, 60, 'the deadlines');
	is(keys_in($c->call('INFO'), 1), 1, '... of which it counts none that has expired');
	$c->ask([qw(SELECT 0)], ['FLUSHDB'], [qw(MSET a 1 b 2)]);
	cmp_ok(keys_in($c->call('INFO')), '<', 27_000, 'FLUSHDB makes the count useless');
	kill 'CONT', $reaper;
	ok(poll_until(sub { keys_in($c->call('INFO')) == 2 }, 60, 'a count'), '... and the reaper counts again');
	$node->stop;
};

subtest 'a plain INFO is exact, until a stream of them has used up its share of the time' => sub {
	my $node = Kvd::Test->new('medium')->init->start;
	my $redis = start_redis();
	my $c;
	for my $port ($redis // (), $node->port) {
		$c = Kvd::Redis->new($port);
		in_batches($c, 'MSET', [ 0 .. 49 ], '');
		is(keys_in($c->call('INFO')), 50_000, $port == $node->port ? 'kvd' : 'Redis');
		in_batches($c, 'DEL', [ 0 .. 2 ]);
		is(keys_in($c->call('INFO')), 47_000, '... after deletions');
		$c->call(qw(SET one more));
		is(keys_in($c->call(qw(INFO all))), 47_001, '... and after one more key');
	}
	my $keys = 47_001;
	ok(poll_until(sub { grep { $c->call('SET', 'new' . ++$keys, ''); keys_in($c->call('INFO')) < $keys } 1 .. 20 }, 60,
		'an INFO that does not count'), 'a stream of INFOs gets the last count');
	$node->stop;
};

$ENV{KVD_TEST_BOUNDS_SHIFT} = 9;
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0, steady => 1, election => 3000)->start;
my ($leader, $follower) = ($cluster->leader, $cluster->followers);
my $c = Kvd::Redis->new($follower->port);
my %ways = (
	DBSIZE => sub { $c->call('DBSIZE') },
	(map { my $line = $_; ($line => sub { keys_in($c->call(split ' ', $line)) }) } 'INFO', 'INFO all', 'INFO keyspace'),
	'/v1/shards' => sub { sum map { $_->{state}{keys} // 0 } @{ page($leader, '/v1/shards') } },
	'/v1/status' => sub { page($follower, '/v1/status')->{keys} },
	'kvctl count --estimate' => sub { 0 + $leader->kvctl(qw(count --estimate))->{out} },
);

sub all_say
{
	my ($keys, $when) = @_;
	for my $way (sort keys %ways) {
		my $got;
		ok(poll_until(sub { abs(($got = $ways{$way}->()) - $keys) <= $keys / 10 }, 60, sub {"$keys by $way: $got"}),
			"$way, $when");
	}
	return;
}

in_batches($c, 'MSET', [ (0 .. 69) x 3 ], 'v');
all_say(70_000, 'after overwrites');
my $reaper = Kvd::Shards::hold($leader, 'reaper');
in_batches($c, 'DEL', [ grep { $_ % 5 == 0 } 0 .. 69 ]);
is($c->call('DBSIZE'), 56_000, "DBSIZE is exact beyond the bound of INFO's count");
kill 'CONT', $reaper;
all_say(56_000, 'after deletions');

my $other = Kvd::Test->new('other')->init(port => keep_port())->start;
is($cluster->kvctl('shard', @$_)->{code}, 0, "shard $_->[0]")
	for [ qw(add s2), '127.0.0.1:' . $other->port ], [qw(move s2 k020000 k050000)];
Kvd::Shards::wait_moves($leader);
delete $ways{'/v1/status'};
$ways{'kvctl shard'} = sub { sum $leader->kvctl(qw(shard --format tsv))->{out} =~ /\t(\d+)\t\d+$/mg };
in_batches($c, 'MSET', [ 21 .. 24, 26 .. 29 ], 'w');
all_say(56_000, 'with shards');
done_testing;
