#!/usr/bin/perl
#
# slots.t - a gateway in front of shards with hashed keys: how it finds them, and what it learns of their map.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::GatewayLink;
use Kvd::Proxy;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

sub said { my ($c, @all) = @_; return join "|", map { Kvd::Redis::as_line(($c->ask([ split / / ]))[0]) } @all }

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my $shards = Kvd::Shards->new(2, peer_secret_file => $secret)->start;
my ($here, $there) = map { $shards->key_of($_) } qw(a b);
Kvd::Redis->new($shards->node('b')->port)->call(SET => $there, 2);
Kvd::Redis->new($shards->node('a')->port)->call(SET => $here, 1);

$shards->node('b')->stop;
my $gateway = Kvd::Gateway->new('gw', 'kv://127.0.0.1:' . $shards->node('b')->{client_port})->start;
my $redis = $gateway->redis;
$redis->send_bytes(Kvd::Redis::encoded('DBSIZE'));
$shards->node('b')->start;
is($redis->answer, ":2\r\n", 'a request that came before any node was known covers all shards');
$gateway->wait_ready;
is(said($redis, "MGET $here $there", "INCR $here", "INCR $there"), '1 2|2|3', 'one node of another shard leads to all');
is(said($redis, "WATCH $there", 'MULTI', "SET {$there}x 1", 'EXEC'), 'OK|OK|QUEUED|OK', 'WATCH in one slot');
like(said($redis, "MSET $here 1 $there 1"), qr/different slots/, 'MSET over two slots is refused, as at a node');
is(said($redis, 'READONLY', 'ASKING', "GET $there"), 'OK|OK|3', 'no command makes it a client of Redis Cluster');
is(said($redis, 'FLUSHALL', 'DBSIZE'), 'OK|0', 'FLUSHALL');

subtest 'a message arrives once, wherever it is published' => sub {
	my $subscriber = $gateway->redis;
	$subscriber->ask([qw(SUBSCRIBE news)], [ SSUBSCRIBE => $there ]);
	Kvd::Redis->new($shards->node('b')->port)->call(qw(PUBLISH news 1));
	like($subscriber->answer, qr/news\r\n\$1\r\n1\r\n\z/, 'at a node');
	is($redis->call(qw(PUBLISH news 2)), 1, 'its subscriber is counted');
	like($subscriber->answer, qr/news\r\n\$1\r\n2\r\n\z/, 'at the gateway');
	$redis->call(SPUBLISH => $there, 3);
	like($subscriber->answer, qr/smessage.*\r\n3\r\n\z/s, 'in a shard channel');
};

# The delay makes each answer with grants older than the gateway's news of a further change.
subtest 'requests go on while users keep changing' => sub {
	my $node = $shards->node('a');
	my $address = "127.0.0.1:$node->{client_port}";
	my $proxy = Kvd::Proxy->start(link => $address);
	local $ENV{KVD_TEST_PEERS} = "$address=127.0.0.1:" . $proxy->port('link');
	my $distant = Kvd::Gateway->new('distant', "kv://$address")->start->wait_ready;
	my $client = $distant->redis;
	$client->call(GET => $there);
	$proxy->set('link', delay => 50);
	$node->kvctl(qw(user add restless));
	my $changes = test_dir() . '/changes';
	spew($changes, "user grant restless k=r\nuser grant restless k=rw\n" x 100_000);
	my $changer = start_command({ stdin => $changes }, kvd_bin('kvctl'), '-D', $node->dir);
	poll_until(sub { $node->kvctl(qw(user show restless))->{out} =~ /\bk\b/ }, 30, 'the first change');
	$client->call(GET => $here);    # This answer brings the news of a change.
	is(eval { said($client, ("DEL $here $there") x 3) } // $@, '0|0|0', 'none waits for grants that stay the latest');
	kill KILL => $changer;
	Kvd::Test::wait_for($changer, 30);
	$distant->stop;
};

subtest 'the map needs a login' => sub {
	my $node = $shards->node('a');
	my $ask = sub { Kvd::GatewayLink->new($node->port)->ask("\0", [qw(KVD MAP)])->{answers} };
	like($ask->(), qr/\A\$/, 'unless no client needs one');
	$node->kvctl(qw(user add boss --admin));
	$node->kvctl(qw(user passwd boss));
	is($node->kvctl(qw(auth local))->{err}, '', 'remote clients have to log in');
	like($ask->(), qr/\A-NOAUTH/, 'then it is refused');
	$node->kvctl(qw(shard spread), $_, qw(--independent --force)) for qw(mine: theirs:);
	$node->kvctl(qw(user add narrow mine:=rw));
	my $link = Kvd::GatewayLink->new($node->port);
	my $sender = $link->log_in(narrow => $node->kvctl(qw(user passwd narrow))->{out} =~ s/\n//r);
	is(join(' ', $link->ask($sender, [qw(KVD MAP)])->{answers} =~ /mine:|theirs:/g), 'mine: mine:',
		'a user gets only its own grant, and the spread rules of its own keys');
};

is($gateway->stop, 0, 'the gateway stops');
Kvd::Shards::stop($shards->nodes);
done_testing;
