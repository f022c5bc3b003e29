#!/usr/bin/perl
#
# connections.t - what a client has said of its connection holds, and a connection that has ended does nothing more.
#
# Why so: redis-cli --ldb ignores a refusal, and relies on a debugger that undoes its writes. A worker quits while it
# still waits for a job. Operators kill connections that send nothing. Clients choose a node by the role that it tells.
#
use strict;
use warnings;
use Digest::SHA qw(sha1_hex);
use IO::Select;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Proto qw(%CMD);
use Kvd::Redis;
use Kvd::Shards;

sub client { return Kvd::Redis->new($_[0]->port) }
sub is_listed { return $_[0]->call(qw(CLIENT LIST ID), $_[1]) =~ /id=/ }

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0)->start;
my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
wait_for_channels($cluster->nodes);

for my $node ($leader, $follower) {
	my $at = $node == $leader ? 'leader' : 'follower';
	my $c = client($node);

	my @times = map { my $t = value_of($_); sprintf '%d%06d', @$t } $c->ask((['TIME']) x 1000);
	is(scalar(grep { $times[$_] <= $times[ $_ - 1 ] } 1 .. $#times), 0, "$at: each TIME of a pipeline is later");
	my ($usec) = $c->call(qw(INFO server)) =~ /^server_time_usec:(\d+)/m;
	cmp_ok($usec, '>', $times[-1], '... and so is that of INFO');

	my $release = 'if redis.call("get", KEYS[1]) == ARGV[1] then return redis.call("del", KEYS[1]) else return 0 end';
	my @script = ($release, 1, 'precious', 1);
	$c->call(qw(SET precious 1));
	for my $mode (qw(YES SYNC)) {
		my @answers = $c->ask([ qw(SCRIPT DEBUG), $mode ], [ 'EVAL', @script ],
			[ 'EVALSHA', sha1_hex($release), @script[ 1 .. 3 ] ], [qw(SCRIPT DEBUG NO)]);
		is(scalar(grep {/\A-ERR kvd has no debugger/} @answers), 3,
			"$at: scripts are refused after SCRIPT DEBUG $mode");
	}
	like(($c->ask(['MULTI'], [qw(SCRIPT DEBUG YES)], [ 'EVAL', @script ], ['EXEC']))[-1], qr/\A-EXECABORT/,
		'... also in MULTI');
	is($c->call(qw(GET precious)), 1, '... and none has run');
	$c->call('RESET');
	is($c->call('EVAL', @script), 1, '... until RESET');

	for my $mode (qw(OFF SKIP)) {
		my $s = client($node);
		$s->send_bytes(join '', map { Kvd::Redis::encoded(@$_) }
			map { ([ qw(CLIENT REPLY), $mode ], $_) } [qw(PSUBSCRIBE)], [qw(UNSUBSCRIBE x)], [qw(SUBSCRIBE c d)]);
		$s->send_bytes(Kvd::Redis::encoded('RESET'));
		my @lines = $s->lines(1);
		push @lines, $s->lines(1) until $lines[-1] eq 'RESET';
		is("@lines", 'unsubscribe x 0 subscribe c 1 subscribe d 2 RESET',
			"$at: after CLIENT REPLY $mode confirmations come, but no error");
	}
}

SKIP: {
	skip 'kvd was built without Lua', 2 if !has_lua();
	say_why('a rate limiter names each request by its time');
	my $limiter = <<'END';
local t = redis.call('time')
if redis.call('zcard', KEYS[1]) >= 200 then return 0 end
local now = t[1] .. string.format('%06d', t[2])
redis.call('zadd', KEYS[1], now, now)
redis.call('rpush', KEYS[2], now)
return 1
END
	my @clients = map { client($_) } ($leader, $follower) x 4;
	$_->send_bytes(Kvd::Redis::encoded('EVAL', $limiter, 2, qw(window order)) x 100) for @clients;
	is(scalar(grep {$_} map { $_->lines(100) } @clients), 200, 'as many pass as the limit allows');
	my $order = $clients[0]->call(qw(LRANGE order 0 -1));
	is_deeply($order, [ sort @$order ], '... and their times rise in the order in which they took effect');
}

{
	my $c = client($follower);
	my $roles = sub {
		join ' ', $c->call(qw(INFO replication)) =~ /^role:(\w+)/m, $c->call('ROLE')->[0], $c->call('HELLO')->[11];
	};
	is($roles->(), 'slave slave replica', 'a follower calls itself a replica');
	is($follower->kvctl(qw(config set redis_follower_role master))->{code}, 0, 'redis_follower_role = master')
		and poll_until(sub { $roles->() eq 'master master master' }, 30, 'the role master');
	is($c->call(qw(SENTINEL GET-MASTER-ADDR-BY-NAME mymaster))->[1], $leader->port, '... Sentinel names the leader');
	$follower->kvctl(qw(config set follower_requests redirect));
	ok(poll_until(sub { $roles->() eq 'slave slave replica' }),
		'... and a follower that does not forward is a replica');
}

{
	$leader->kvctl(qw(config set client_timeout 1h));
	my ($admin, $idle, $deaf) = map { client($leader) } 1 .. 3;
	my @ids = map { $_->call(qw(CLIENT ID)) } $idle, $deaf;
	$admin->call(qw(SET large), 'x' x 1e6);
	$deaf->send_bytes(Kvd::Redis::encoded(qw(GET large)) x 100);
	IO::Select->new($deaf->socket)->can_read(scaled_timeout(60));
	is($admin->call(qw(CLIENT KILL ID), $_), 1, 'CLIENT KILL') for @ids;
	ok(IO::Select->new($idle->socket)->can_read(scaled_timeout(20)) && !sysread($idle->socket, my $byte, 1),
		'... closes a connection that sends nothing');
	ok(eval { poll_until(sub { !grep { is_listed($admin, $_) } @ids }, 20) }, '... and frees one that reads nothing');
	is(client($leader)->call('PING'), 'PONG', '... but not the next one');
}
$cluster->stop_node($_) for $cluster->nodes;

say_why('a waiter sends QUIT and leaves while its process is stopped, so that both come at once');
my $shards = Kvd::Shards->new(2)->start;
my $node = $shards->node('a');
my $producer = $node->client;    # it has a process of its own
$producer->stats;
for my $shard (qw(a b)) {
	my ($key, $waiter, $c) = ($shards->key_of($shard), client($node), client($node));
	my $id = $waiter->call(qw(CLIENT ID));
	my $pid = $node->backend_of($waiter);
	$waiter->send_bytes(Kvd::Redis::encoded('BLPOP', $key, 0));
	poll_until(sub { $c->call(qw(CLIENT LIST ID), $id) =~ /flags=b/ && slurp("/proc/$pid/stat") =~ /\) S / });
	kill 'STOP', $pid;
	$waiter->send_bytes(Kvd::Redis::encoded('QUIT'));
	close $waiter->socket;
	$producer->call($CMD{CALL}, "\0" x 8 . Kvd::Redis::encoded('RPUSH', $key, 'job'));
	kill 'CONT', $pid;
	poll_until(sub { !is_listed($c, $id) });
	is($c->call('LLEN', $key), 1, "the job in shard $shard stays");
}
$shards->node($_)->stop for qw(a b);
done_testing;
