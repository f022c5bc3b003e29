#!/usr/bin/perl
#
# like_a_node.t - what works at a node works through a gateway: many active connections, CLIENT UNBLOCK after many
# waits, the advice in errors, a stop in front of shards, and a login at kvd-redis-server.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Launcher;
use Kvd::Redis;
use Kvd::Test;
use Kvd::ThroughGateway ();

sub sent { my ($redis, @words) = @_; $redis->send_bytes(Kvd::Redis::encoded(@words)); return $redis }

my $node = Kvd::Test->new('main')->init(max_connections => 100)->append_conf(pool_backends => 1)->start;
my $gateway = Kvd::Gateway->new('gw', $node)->start->wait_ready;
my $redis = $gateway->redis;

subtest 'more active connections than the node takes' => sub {
	my @clients = map { $gateway->redis } 1 .. 300;
	$_->call('PING') for @clients;
	kill STOP => $gateway->pid;    # Then all requests leave in one iteration.
	sent($_, qw(INCR n)) for @clients;
	kill CONT => $gateway->pid;
	is_deeply([ grep { !/\A:/ } map { $_->answer } @clients ], [], 'no request fails');
	is($redis->call(qw(GET n)), 300, '... and each is done once');
};

subtest 'CLIENT UNBLOCK at a gateway that has served many waits' => sub {
	my ($other, $worker) = map { $gateway->redis } 1, 2;
	sent($other, qw(BLPOP other 0));
	$worker->ask([qw(BLPOP jobs 0.001)]) for 1 .. 100;
	my $id = $worker->call(qw(CLIENT ID));
	sent($worker, qw(BLPOP jobs 0));
	poll_until(sub { $redis->call(qw(CLIENT UNBLOCK), $id) == 1 }, 60, 'the worker to wait');
	is(eval { $worker->answer }, "*-1\r\n", 'ends the wait');
};

subtest 'in front of shards' => sub {
	my $second = Kvd::Test->new('second')->init->start;
	$node->kvctl(qw(shard add s2), '127.0.0.1:' . $second->port);
	for my $prefix (qw(cart: jobs:)) {
		is($node->kvctl(qw(shard move s2 --prefix), $prefix)->{code}, 0, "$prefix moves");
		poll_until(sub { $node->kvctl(qw(shard moves))->{out} eq '' }, 120, 'the move');
	}
	my @apart = (['MULTI'], [qw(SET shop:1 a)], [qw(SET cart:1 b)], ['EXEC']);
	my $advice = join '', Kvd::Redis->new($node->port)->ask(@apart);
	like($advice, qr/kvctl shard gather 'cart:'/, 'a node advises to gather one prefix');
	$gateway->stop;
	is(join('', $gateway->start->wait_ready->redis->ask(@apart)), $advice, '... and so does the gateway');
	my $address = '127.0.0.1:' . $second->port;
	$second->stop;
	my $reader = sent($gateway->redis, qw(GET cart:1));
	ok(poll_until(sub { $gateway->page('/readyz')->{body} =~ /^\[!\]node $address: cannot connect/m }, 60, 'the page'),
		'/readyz names a node of another shard that fails');
	undef $reader;
	is($gateway->stop('TERM'), 0, 'TERM stops it');
};
$node->stop;

subtest 'in front of kvd-redis-server' => sub {
	my $server = Kvd::Launcher->new($LAUNCHER)->start(qw(--requirepass tiger));
	$gateway = Kvd::Gateway->new('launched', 'kv://127.0.0.1:' . $server->{port})->start->wait_ready;
	my ($client, $subscriber, $worker) = map { $gateway->redis } 1 .. 3;
	like(($client->ask([qw(GET k)]))[0], qr/\A-NOAUTH/, 'a client has to log in');
	like(($client->ask([qw(AUTH lion)]))[0], qr/\A-WRONGPASS/, '... with the right password');
	is($_->call(qw(AUTH tiger)), 'OK', '... and can') for $client, $subscriber, $worker;
	$subscriber->ask([qw(SUBSCRIBE news)]);
	sent($worker, qw(BLPOP jobs 0));
	is_deeply([ $client->ask([qw(PUBLISH news m)], [qw(RPUSH jobs j)]) ], [ ":1\r\n", ":1\r\n" ], 'it writes');
	like($subscriber->answer . $worker->answer, qr/message.*jobs/s, 'a subscriber and a worker are served');
	Kvd::ThroughGateway::warm_up($gateway);
	cmp_ok($gateway->metric('requests_total'), '>=', 100_000, 'the warm-up of suites.t needs no login');
	$gateway->stop;
	$server->stop;
};
done_testing;
