#!/usr/bin/perl
#
# kind_of_client.t - the setting redis_clients alone says whether shards are one server or a Redis Cluster.
#
# Why so: no connection has a kind. So under the default, one connection reads the slots and is then treated like all
# others, and real clients of both kinds count the keys.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(sum);
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

sub on { my ($node) = @_; return Kvd::Redis->new($node->port) }
sub fill { return on($_[0])->ask(map { [ 'SET', "k$_", 1 ] } 1 .. 100) }

sub set_on_all
{
	my ($name, $value, @nodes) = @_;
	for my $node (@nodes) {
		$node->kvctl(qw(config set), $name, $value)->{code} == 0 or die "cannot set $name\n";
		poll_until(sub { $node->kvctl(qw(config get), $name)->{out} eq "$value\n" }, 60, "$name to be $value");
	}
	return;
}

my $python = python_with('redis.cluster');

sub cluster_client_counts
{
	my ($node, $name) = @_;
	SKIP: {
		skip 'redis-py with RedisCluster is not installed', 1 if !$python;
		my $r = run_command($python, '-c', <<'END', $node->port);
import sys
from redis.cluster import RedisCluster
c = RedisCluster(host='127.0.0.1', port=int(sys.argv[1]))
print(c.dbsize(target_nodes=c.PRIMARIES), len(list(c.scan_iter())), sum(int(c.get('k%d' % i)) for i in range(1, 101)))
END
		is($r->{out}, "100 100 100\n", $name) or diag $r->{err};
	}
	return;
}

subtest 'shards of the list' => sub {
	my ($links, %shard) = Kvd::Shards::clusters({ proxy => 0 }, a => 2, b => 2);
	my @nodes = map { $shard{$_}->nodes } qw(a b);
	my ($leader, $far) = map { $shard{$_}->wait_leader } qw(a b);
	my @slots = map { Kvd::Shards::slot("k$_") } 1, 2;    # one of each shard
	fill($leader);
	poll_until(sub { on($far)->call(qw(CLUSTER SLOTS))->[0][2][1] == $leader->port }, 60, 'the map to name the leader');
	for my $node (@nodes) {
		my $c = on($node);
		is_deeply([ map { [ @$_[ 0, 1 ], $_->[2][1] ] } @{ $c->call(qw(CLUSTER SLOTS)) } ],
			[ [ 0, 16383, $leader->port ] ], $node->name . " shows one master, the coordinator's leader");
		is_deeply([ map { $_->[1] } @{ $c->call(qw(CLUSTER SHARDS)) } ], [ [ 0, 16383 ] ], '... also in SHARDS');
		my $lines = $c->call(qw(CLUSTER NODES));
		is_deeply([ $lines =~ /:(\d+)\@0 \S*master .* (\S+)$/mg ], [ $leader->port, '0-16383' ], '... and in NODES');
		is_deeply([ $lines =~ /:(\d+)\@0 myself/g ], [ $node->port ], '... which has a line for the node itself');
		like($c->call(qw(CLUSTER INFO)), qr/^cluster_size:1\r$/m, '... and in INFO');
		$c->call($_) for qw(READONLY READWRITE ASKING);
		is(sum(map { $c->call('GET', "k$_") } 1 .. 100), 100, 'nobody gets MOVED');
		is($_->call('DBSIZE'), 100, 'DBSIZE covers all shards') for $c, on($node);
		is($c->call(qw(CLUSTER COUNTKEYSINSLOT), $_), 1, "the slot $_ is counted in its shard") for @slots;
	}
	cluster_client_counts($far, 'redis-py sees each key once');
	SKIP: {
		skip 'no Lua', 2 if !has_lua();
		like(on($leader)->call('EVAL', "return redis.call('$_')", 0), qr/several shards/, "$_ in a script is refused")
			for qw(DBSIZE FLUSHALL);
	}
	is(on($far)->call('FLUSHALL'), 'OK', 'FLUSHALL');
	is(on($leader)->call('EXISTS', map {"k$_"} 1 .. 100), 0, '... leaves no key');

	set_on_all(follower_requests => 'redirect', @nodes);
	is(scalar(grep { $_ eq "+OK\r\n" } fill($leader)), 100, 'follower_requests = redirect causes no MOVED');
	is(on($far)->call('DBSIZE'), 100, '... and the shards stay one server');
	set_on_all(follower_requests => 'auto', @nodes);

	my $older = on($leader);
	$older->call(qw(GET k1));
	set_on_all(redis_clients => 'cluster', @nodes);
	is(scalar @{ on($far)->call(qw(CLUSTER SLOTS)) }, 2, 'with cluster, each shard is a master');
	is(sum(map { on($_)->call('DBSIZE') } $leader, $far), 100, '... and counts its own keys');
	is(scalar(grep {/\AMOVED/} map { $_->call(qw(GET k1)), $_->call(qw(GET k2)) } $older, on($leader)),
		2, '... and every connection gets MOVED');
	cluster_client_counts($far, 'redis-py sees each key once');
	$_->stop('immediate') for @nodes;
};

subtest 'shards that have grown out of one server, with the value of 0.7' => sub {
	my $first = Kvd::Test->new('first')->init(port => keep_port(), placement => 'hashed');
	spew($first->dir . '/kvd.auto.conf', "redis_clients = auto\n");
	my $second = Kvd::Test->new('second')->init(port => keep_port(), wait_for_shards => 'off')->start;
	fill($first->start);
	is($first->kvctl(qw(config get redis_clients))->{out}, "plain\n", 'a stored auto is read as plain');
	like($second->log, qr/"wait_for_shards" is skipped; it is retired/, 'wait_for_shards does not stop a start');
	is($first->kvctl(qw(--timeout 60s shard), @$_)->{code}, 0, "shard $_->[0]")
		for [ qw(add b), '127.0.0.1:' . $second->port ], [qw(move b 8192-16383)];
	Kvd::Shards::wait_moves($first);
	cluster_client_counts($second, 'redis-py sees each key once');
	is($first->kvctl(qw(redis FLUSHDB))->{err}, '', 'kvctl does not warn of a command that covers all shards');
	set_on_all(redis_clients => 'cluster', $first, $second);
	ok(poll_until(sub { $first->kvctl(qw(redis FLUSHDB))->{err} =~ /one shard only/ }), '... but of one that does not');
	$_->stop for $first, $second;
};

done_testing;
