#!/usr/bin/perl
#
# cluster.t - clients of Redis Cluster find the shards.
#
# Why so: they learn who has which slots from CLUSTER SLOTS, SHARDS or NODES, whichever their library asks for, and
# compare what several nodes say. The answers are read by real clients where they are installed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;
use Kvd::Shards;

my $shards = Kvd::Shards->new(3, redis_clients => 'cluster')->start;
my @nodes = $shards->nodes;
my @redis = map { Kvd::Redis->new($_->port) } @nodes;
my %by = map { ($shards->names)[$_] => $redis[$_] } 0 .. 2;

# --- who has what ----------------------------------------------------------------------------------

my $slots = $redis[0]->call('CLUSTER', 'SLOTS');
is_deeply([ map { [ @$_[ 0, 1 ], @{ $_->[2] }[ 0, 1 ] ] } @$slots ],
	[
		[ 0, 5460, '127.0.0.1', $nodes[0]->port ],
		[ 5461, 10921, '127.0.0.1', $nodes[1]->port ],
		[ 10922, 16383, '127.0.0.1', $nodes[2]->port ],
	],
	'CLUSTER SLOTS');
is_deeply($_->call('CLUSTER', 'SLOTS'), $slots, '... is the same on all nodes') for @redis[ 1, 2 ];
my @ids = map { $_->[2][2] } @$slots;
is(scalar(grep {/\A[0-9a-f]{40}\z/} @ids), 3, '... ids are those of Redis');
is_deeply([ map { $_->call('CLUSTER', 'MYID') } @redis ], \@ids, 'CLUSTER MYID');
my %shard_ids = map { ($_->call('CLUSTER', 'MYSHARDID') => 1) } @redis, @redis;
is(scalar(grep {/\A[0-9a-f]{40}\z/} keys %shard_ids), 3, 'CLUSTER MYSHARDID');

my @shards = map { +{@$_} } @{ $redis[1]->call('CLUSTER', 'SHARDS') };
is_deeply([ map { $_->{slots} } @shards ], [ [ 0, 5460 ], [ 5461, 10921 ], [ 10922, 16383 ] ], 'CLUSTER SHARDS');
is_deeply([ map { +{ @{ $_->{nodes}[0] } }->{id} } @shards ], \@ids, '... with the same ids');

my @lines = split /\n/, $redis[2]->call('CLUSTER', 'NODES');
my ($epoch) = $lines[0] =~ / ([1-4]) connected/;    # it rises once for each shard after the first start
is_deeply(\@lines,
	[
		map {
			my $flags = $_ == 2 ? 'myself,master' : 'master';
			"$ids[$_] 127.0.0.1:" . $nodes[$_]->port . "\@0 $flags - 0 0 $epoch connected "
				. "$slots->[$_][0]-$slots->[$_][1]"
		} 0 .. 2
	],
	'CLUSTER NODES');
like($redis[0]->call('CLUSTER', 'INFO'), qr/^cluster_state:ok\r\ncluster_slots_assigned:16384\r$/m, 'CLUSTER INFO');
like($redis[0]->call('INFO', 'cluster'), qr/^cluster_enabled:1\r$/m, 'INFO says so, too');

# Known from Redis, and computed here by the document.
my %slot = (
	foo => 12182,
	'{user1000}.following' => 3443,
	'foo{}{bar}' => 8363,
	'foo{{bar}}zap' => 4015,
	123456789 => 12739);
is($redis[0]->call('CLUSTER', 'KEYSLOT', $_), $slot{$_}, "KEYSLOT $_") for sort keys %slot;
is(Kvd::Shards::slot($_), $slot{$_}, "... and this test's own slot") for sort keys %slot;
my $tagged = 0;
$tagged += $redis[2]->call('SET', "{foo}$_", $_) eq 'OK' for 1 .. 50;
is($redis[2]->call('CLUSTER', 'COUNTKEYSINSLOT', 12182), $tagged, 'COUNTKEYSINSLOT');
is($redis[0]->call('CLUSTER', 'COUNTKEYSINSLOT', 12182), 0, '... of a slot that another shard has');
is($redis[2]->call('CLUSTER', 'COUNTKEYSINSLOT', 16384), 'ERR Invalid slot', '... of none');
is($redis[0]->call($_), 'OK', $_) for qw(READONLY READWRITE ASKING);

# --- clients ---------------------------------------------------------------------------------------

my $foreign = $shards->key_of('b');
my $moved = 'MOVED ' . Kvd::Shards::slot($foreign) . ' 127.0.0.1:' . $nodes[1]->port;
is($redis[0]->call('GET', $foreign), $moved, 'a client is sent to the node of the key');
is($redis[0]->call('MGET', $foreign, $shards->key_of('a')), "CROSSSLOT Keys in request don't hash to the same slot",
	'... and may not ask for several slots at once');
is(Kvd::Redis->new($nodes[0]->port)->call('GET', $foreign), $moved, '... and so is a new connection');

SKIP: {
	skip 'redis-cli is not installed', 3 if run_command('redis-cli', '--version')->{code} != 0;
	my @cli = ('redis-cli', '-c', '-p', $nodes[2]->port);
	my $key = $shards->key_of('a');
	is(run_command(@cli, 'SET', $key, 'x')->{out}, "OK\n", 'redis-cli -c: SET');
	is(run_command(@cli, 'GET', $key)->{out}, "x\n", '... GET');
	like(run_command('redis-cli', '--cluster', 'check', '127.0.0.1:' . $nodes[0]->port)->{out},
		qr/All nodes agree about slots.*All 16384 slots covered/s, '... --cluster check finds nothing wrong');
}

my $python = <<'END';
import sys
from redis.cluster import RedisCluster
c = RedisCluster(host='127.0.0.1', port=int(sys.argv[1]))
for i in range(300): c.set('key:%d' % i, i)
print('get', sum(int(c.get('key:%d' % i)) for i in range(300)))
p = c.pipeline()
for i in range(300): p.incr('key:%d' % i)
print('pipeline', sum(p.execute()))
print('tags', c.mset({'{t}a': 1, '{t}b': 2}), c.mget('{t}a', '{t}b'))
print('scan', len(set(c.scan_iter('key:*'))))
print('delete', c.delete(*['key:%d' % i for i in range(300)]))
END
SKIP: {
	my ($with) = grep { -x && run_command($_, '-c', 'import redis.cluster')->{code} == 0 }
		map("$_/python3", split /:/, $ENV{PATH}), '/usr/bin/python3';
	skip 'redis-py with RedisCluster is not installed', 1 if !defined $with;
	my $r = run_command($with, '-c', $python, $nodes[1]->port);
	is($r->{out}, "get 44850\npipeline 45150\ntags True [b'1', b'2']\nscan 300\ndelete 300\n", 'redis-py: RedisCluster')
		or diag $r->{err};
}

# --- one shard -------------------------------------------------------------------------------------

my $alone = Kvd::Test->new('alone')->init->start;
my $plain = Kvd::Redis->new($alone->port);
like($plain->call(@$_), qr/cluster support disabled/, "a server of its own refuses @$_")
	for [qw(CLUSTER SLOTS)], [qw(CLUSTER SHARDS)], [qw(CLUSTER NODES)], [qw(CLUSTER INFO)], [qw(CLUSTER MYID)],
	[qw(CLUSTER KEYSLOT x)], ['ASKING'];
like($plain->call('INFO', 'cluster'), qr/^cluster_enabled:0\r$/m, '... and INFO says so');

is($_->stop, 0, 'stop') for @nodes, $alone;
done_testing;
