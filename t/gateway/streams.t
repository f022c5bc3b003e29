#!/usr/bin/perl
#
# streams.t - the events for a gateway's subscribers and caches, and for those of another shard: their cost does not
# grow with the keys, a large change ends no subscription, and a broken link makes no subscriber count twice. A gateway
# with few open files serves clients, too.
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
use Kvd::Test;

use constant KEYS => 2000;

my @settings = (pool_backends => 1, notify_keyspace_events => 'keyevent,generic,expired');
my $node = Kvd::Test->new('main')->init->append_conf(@settings)->start;
my $gateway = Kvd::Gateway->new('gw', $node)->start->wait_ready;
my $direct = Kvd::Redis->new($node->port);
$direct->ask(map { [ SET => "old:$_", 'v', EX => 100_000 ] } 1 .. KEYS);

sub scanned { return ($_[0]->kvctl('stats')->{out} =~ /^watch\.scanned_keys\s+(\d+)/m)[0] // die 'no count' }

sub tracking
{
	my $redis = $_[0]->();
	$redis->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON)]);
	return $redis;
}

sub use_cache
{
	my ($redis, @keys) = @_;
	for my $key (@keys) {
		$redis->send_bytes(join '', map { Kvd::Redis::encoded(@$_) } [ GET => $key ], [ SET => $key, 1, EX => 100_000 ],
			[ GET => $key ]);
		$redis->pending;
	}
	return;
}

# $owner has the keys, and $connect opens a connection that gets their events through a stream.
sub costs_no_scan
{
	my ($owner, $connect) = @_;
	my $listener = $connect->();
	$listener->ask([qw(SUBSCRIBE __keyevent@0__:expired)]);
	my $cache = tracking($connect);
	use_cache($cache, qw(old:1 old:2));
	my $before = scanned($owner);
	cmp_ok($before, '>=', KEYS, 'the first listener for expiries causes a scan');
	use_cache($cache, ('old:1') x 10, map {"old:$_"} 100 .. 110);
	is(scanned($owner), $before, 'cached writes and reads of new keys cause none');
	$connect->()->ask([ SSUBSCRIBE => "news$_" ], [ SUNSUBSCRIBE => "news$_" ]) for 1 .. 10;
	$listener->ask([ SUBSCRIBE => "news$_" ], [ UNSUBSCRIBE => "news$_" ]) for 1 .. 10;
	is(scanned($owner), $before, '... nor do subscriptions');
	undef $cache;
	use_cache(tracking($connect), "old:$_") for 1 .. 10;
	is(scanned($owner), $before, '... nor do new connections with a cache');

	my $writer = Kvd::Redis->new($node->port);
	$writer->call(qw(SET old:soon v PX 1));
	is_deeply([ $listener->lines(1) ], ['message __keyevent@0__:expired old:soon'], 'an expiry is reported');
	$listener->ask([qw(SUBSCRIBE __keyevent@0__:del)]);
	$writer->call(qw(SET old:soon v PX 1));
	poll_until(sub { $writer->call(qw(SET old:soon v NX)) }, 60, 'the key to expire');
	$writer->call(qw(DEL old:soon));
	is_deeply([ $listener->lines(2) ], [ map {"message __keyevent\@0__:$_ old:soon"} qw(expired del) ],
		'... once and in order');
	return;
}

subtest 'the cost at a gateway' => sub { costs_no_scan($node, sub { $gateway->redis }) };

subtest 'a change of more than 32 MB' => sub {
	my ($news, $expired) = map { $gateway->redis } 1, 2;
	$news->ask([qw(SUBSCRIBE news)]);
	$expired->ask([qw(SUBSCRIBE __keyevent@0__:expired)]);
	my $fill = sub {
		my ($n) = @_;
		for (my $from = 0; $from < $n; $from += 1000) {
			$direct->call(MSET => map { ('large:' . sprintf('%01000d', $_), 1) } $from .. $from + 999);
		}
	};
	$fill->(35_000);
	is($node->kvctl(qw(del --prefix large:))->{code}, 0, 'one write deletes many keys');
	$direct->ask([qw(PUBLISH news after)], [qw(SET soon v PX 1)]);
	is_deeply([ $news->lines(1) ], ['message news after'], 'a subscriber of a channel stays');
	is_deeply([ $expired->lines(1) ], ['message __keyevent@0__:expired soon'], '... and so does one of expiries');

	# The stream is asked by hand, on a new link each time, as after a failover.
	my $scope = pack 'CCa62 x64 v Q< C', 1, 6, 'large:', 1, 0, 32 | 4;
	my $changes = sub {
		my $link = Kvd::GatewayLink->new($node->port);
		my @pieces = $link->ask("\1", [ qw(KVD CHANGES), $scope, $_[0], 0, '', $_[1] ]);
		push @pieces, $link->next_answer while $pieces[-1]{end} ne 'complete';
		my ($cursor, $flags, $events) = unpack 'Q< C a*', Kvd::Redis::value_of(join '', map { $_->{answers} } @pieces);
		my $skip = $flags & 8 ? unpack 'Q<', substr $events, -8, 8, '' : 0;
		return ($cursor, $skip, $flags & 1, map { 0 + $_ } $events =~ /large:(\d{1000})/g);
	};
	$fill->(2000);
	my ($cursor, $skip, $more, @keys) = $changes->(0, 0);
	$node->kvctl(qw(del --prefix large:));
	my $parts = 0;
	do {
		($cursor, $skip, $more, my @part) = $changes->($cursor, $skip);
		$parts += $skip != 0;
		push @keys, @part;
	} while ($more);
	cmp_ok($parts, '>', 1, 'a large change comes in parts');
	is_deeply(\@keys, [ 0 .. 1999 ], '... which have each event once, even on a new link');
};

subtest 'counts on a new link' => sub {
	my $report = sub {
		my ($link, $serial, $id) = @_;
		my @id = $serial == 0 ? (0, 0, "kvd-tally:$id") : ();
		return $link->ask("\1", [ qw(KVD LISTEN COUNTS), $serial, @id, 0, 1, 'counted' ], id => 1)->{answers};
	};
	my ($old, $new) = map { Kvd::GatewayLink->new($node->port) } 1, 2;
	$report->($_, 0, 'same') for $old, $new;
	cmp_ok($direct->call(qw(PUBLISH counted m)), '<=', 1, 'replace those that the old link still has');
	is($report->($old, 1), "+UNKNOWN\r\n", '... which cannot raise them again');
};

subtest 'a link that breaks only for the gateway' => sub {
	my $address = '127.0.0.1:' . $node->port;
	my $network = Kvd::Proxy->start(way => $address);
	local $ENV{KVD_TEST_PEERS} = "$address=127.0.0.1:" . $network->port('way');
	my $behind = Kvd::Gateway->new('behind', $node)->start->wait_ready;
	my $subscriber = $behind->redis;
	$subscriber->ask([qw(SUBSCRIBE once)]);
	$network->strand('way');
	$subscriber->ask([qw(SUBSCRIBE again)]);
	poll_until(sub { $direct->call(qw(PUBSUB NUMSUB again))->[1] > 0 }, 60, 'the counts to come again');
	cmp_ok($direct->call(qw(PUBLISH once m)), '<=', 1, 'PUBLISH does not count its subscriber twice');
	$behind->stop;
	$network->stop;
};

subtest 'few open files' => sub {
	my $small = Kvd::Gateway->new('small', $node)->under('sh', '-c', 'ulimit -n 256; exec "$@"', 'sh');
	$small->start->wait_ready;
	my @clients = map { $small->redis } 1 .. 150;
	is_deeply([ grep { $_ ne 'PONG' } map { $_->call('PING') } @clients ], [], 'leave room for clients');
	$small->stop;
};

subtest 'the cost at another shard' => sub {
	$gateway->stop;
	my $second = Kvd::Test->new('second')->init->append_conf(@settings)->start;
	$node->kvctl(qw(shard add s2), '127.0.0.1:' . $second->port);
	$node->kvctl(qw(shard move s2 --prefix old:));
	poll_until(sub { $node->kvctl(qw(shard moves))->{out} eq '' }, 120, 'the move');
	costs_no_scan($second, sub { Kvd::Redis->new($node->port) });
	$second->stop;
};
$node->stop;
done_testing;
