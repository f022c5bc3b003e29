#!/usr/bin/perl
#
# waiting.t - subscribers, caches and blocked pops at a gateway, which has no log that could tell them of a change.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init->start;
my $gateway = Kvd::Gateway->new('gw', $node)->start->wait_ready;
my ($direct, $redis) = (Kvd::Redis->new($node->port), $gateway->redis);

sub sent { my ($client, @words) = @_; $client->send_bytes(Kvd::Redis::encoded(@words)); return $client }
sub next_of { return join ' ', map { ref $_ ? @$_ : $_ } @{ Kvd::Redis::value_of($_[0]->answer) } }
sub subscriber { my $client = sent($gateway->redis, @_); $client->answer for 2 .. @_; return $client }
sub counter { return ($direct->call(qw(INFO everything)) =~ /^$_[0](\d+)/m)[0] // 0 }

sub wait_blocked
{
	my ($n) = @_;
	return poll_until(sub { (() = $redis->call(qw(CLIENT LIST)) =~ /flags=b/g) == $n }, 30, "$n blocked clients");
}

subtest 'subscribers' => sub {
	my @clients = (subscriber(qw(SUBSCRIBE alpha omega)), subscriber(qw(PSUBSCRIBE al*)));
	is($direct->call(qw(PUBLISH alpha 1)), 2, 'the node counts them');
	is($redis->call(qw(PUBLISH omega 2)), 1, '... also for a publisher at the gateway');
	is(next_of($clients[0]) . ', ' . next_of($clients[0]), 'message alpha 1, message omega 2', 'they come in order');
	is(next_of($clients[1]), 'pmessage al* alpha 1', '... and by pattern');

	my $before = counter('total_net_output_bytes:');
	$direct->call(PUBLISH => middle => 'x' x 100_000) for 1 .. 20;
	$direct->call(qw(PUBLISH omega 3));
	is(next_of($clients[0]), 'message omega 3', 'a channel between theirs is not delivered');
	cmp_ok(counter('total_net_output_bytes:') - $before, '<', 100_000, '... and not fetched');

	$direct->call(qw(PUBLISH alpha 4));
	sent($clients[0], qw(UNSUBSCRIBE alpha));
	is(next_of($clients[0]) . ', ' . next_of($clients[0]), 'message alpha 4, unsubscribe alpha 1',
		'what was published before an UNSUBSCRIBE still comes');
	is($direct->call(qw(PUBLISH alpha 5)), 1, '... and it is no longer counted');

	my @names = map { sprintf '%x:reply', $_ * 2_654_435_761 % 2**32 } 1 .. 100;
	my $many = subscriber(SUBSCRIBE => @names);
	$direct->call(PUBLISH => $_, 1) for @names;
	is_deeply([ map { next_of($many) } @names ], [ map {"message $_ 1"} @names ], 'more channels than a request names');
	my $sharded = subscriber(qw(SSUBSCRIBE s));
	is($redis->call(qw(SPUBLISH s 6)) . ' ' . next_of($sharded), '1 smessage s 6', 'a shard channel');
};

subtest 'notifications and invalidations' => sub {
	my $listener = subscriber(PSUBSCRIBE => '__keyspace@0__:*');
	$redis->call(qw(CONFIG SET notify-keyspace-events KA));
	$redis->call(qw(SET k 1));
	is(next_of($listener), 'pmessage __keyspace@0__:* __keyspace@0__:k set', "the node's setting applies at once");

	my $cache = $gateway->redis;
	$cache->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON)], [qw(GET k)]);
	$direct->call(qw(SET k 2));
	is(next_of($cache), 'invalidate k', 'a write at the node invalidates a cached key');
	$cache->call(qw(GET k));
	sent($cache, qw(SET k 3));
	is($cache->answer . next_of($cache), "+OK\r\ninvalidate k", '... and so does its own');
};

# Sends the pipelines as a new tracking client, and then writes the key "last" at the node. Returns the client, and its
# first invalidation, which is that of "last" unless a needless one has come.
sub first_invalidation
{
	my ($cache, @pushes) = $gateway->redis;
	$cache->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON)]);
	for my $pipeline (@_, 'GET last') {
		my @requests = split /;/, $pipeline;
		$cache->send_bytes(join '', map { Kvd::Redis::encoded(split / /) } @requests);
		for (@requests) {
			while ((my $answer = $cache->answer) =~ /\A>/) { push @pushes, $answer }
		}
	}
	$direct->call(qw(INCR last));
	return ($cache, Kvd::Redis::as_line($pushes[0] // $cache->answer));
}

subtest 'an own write before the first read invalidates nothing' => sub {
	for my $case ([ 'SET new 1', 'GET new' ], ['SET new 1;GET new'], [ 'MULTI;SET new 1;EXEC', 'MULTI;GET new;EXEC' ],
		[ 'FLUSHDB', 'GET new' ]) {
		my ($cache, $first);
		# A stall may empty a cache, so that outcome is tried again.
		for (1 .. 5) {
			($cache, $first) = first_invalidation(@$case);
			last if $first =~ /last|new/;
		}
		is($first, 'invalidate last', "@$case") or next;
		$direct->call(qw(SET new 2));
		like(Kvd::Redis::as_line($cache->answer), qr/\Ainvalidate (?:new|null)\z/, '... and the next write does');
	}
};

subtest 'blocked pops' => sub {
	my @waiters = map { my $client = sent($gateway->redis, qw(BLPOP jobs other 0)); wait_blocked($_); $client } 1 .. 40;
	for my $version (3, 2) {
		$redis->call(HELLO => $version);
		like($redis->call('INFO'),
			qr/\A(?:txt:)?# Server\r.*\n\r\n# Clients\r\n[^#]*^blocked_clients:40\r[^#]*\n\r\n# Memory/ms,
			"INFO counts the gateway's waiters, in RESP$version");
	}
	my $before = counter('cmdstat_kvd\|await:calls=') + counter('cmdstat_kvd\|try:calls=');
	my @got = map { $direct->call(RPUSH => jobs => $_); next_of($waiters[$_]) } 0 .. 9;
	is_deeply(\@got, [ map {"jobs $_"} 0 .. 9 ], 'waiters are served in their order');
	cmp_ok(counter('cmdstat_kvd\|await:calls=') + counter('cmdstat_kvd\|try:calls=') - $before, '<', 100,
		'... and the others cost the node nothing');
	splice @waiters, 0, 11; # The first of those that still wait leaves.
	wait_blocked(29);
	$direct->call(RPUSH => other => 1 .. 29);
	is_deeply([ sort { $a <=> $b } map { next_of($_) =~ s/other //r } @waiters ], [ 1 .. 29 ], 'many come at once');

	my $first = sent($gateway->redis, qw(BZPOPMIN z 0));
	wait_blocked(1);
	is(($gateway->redis->ask([qw(BZPOPMIN z 0.1)]))[0], "*-1\r\n", 'a later waiter times out');
	my ($id) = $redis->call(qw(CLIENT LIST)) =~ /^id=(\d+) [^\n]*flags=b/m;
	is($redis->call(qw(CLIENT UNBLOCK), $id) . $first->answer, "1*-1\r\n", 'CLIENT UNBLOCK');

	my @readers = map { sent($gateway->redis, qw(XREAD BLOCK 0 STREAMS s $)) } 1, 2;
	wait_blocked(2);
	$direct->call(qw(XADD s 1-1 f v));
	like($_->answer, qr/1-1/, 'each reader of a stream gets the entry') for @readers;
};
is($gateway->stop, 0, 'the gateway stops');
$node->stop;
done_testing;
