#!/usr/bin/perl
#
# silent_link.t - the way from a gateway to its leader breaks or falls silent, while the leader lives.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Kvd::Gateway;
use Kvd::GatewayLink;
use Kvd::Proxy;
use Kvd::Redis;
use Kvd::Test;

my $node = Kvd::Test->new('main')->init->append_conf(pool_backends => 1, max_value_size => '16MB')->start;
my $address = '127.0.0.1:' . $node->port;
my $proxy = Kvd::Proxy->start(link => $address);
my $gateway = Kvd::Gateway->new('gw', $node);
{
	local $ENV{KVD_TEST_PEERS} = "$address=127.0.0.1:" . $proxy->port('link');
	$gateway->start('-cidle_timeout=8s')->wait_ready;
}

subtest 'the link breaks in the middle of a large answer' => sub {
	my $value = 'v' x 900_000;
	Kvd::Redis->new($node->port)->call(SET => large => $value);
	my $limit = $proxy->counts('link')->{back} + 800_000;
	$proxy->set('link', back_limit => $limit);
	my $redis = $gateway->redis;
	$redis->send_bytes(Kvd::Redis::encoded(qw(GET large)));
	poll_until(sub { $proxy->counts('link')->{back} >= $limit }, 60, 'most of the answer');
	$proxy->cut('link');
	$proxy->set('link', back_limit => 0);
	ok((eval { $redis->answer } // '') eq "\$900000\r\n$value\r\n", 'the client gets all of it');
};

# A gateway that is short of memory passes an answer on before all of it has come.
subtest '... and of a job that the gateway cannot hold back' => sub {
	local $ENV{KVD_TEST_PEERS} = "$address=127.0.0.1:" . $proxy->port('link');
	my $small = Kvd::Gateway->new('small', $node)->start('-cuser_memory=16MB')->wait_ready;
	my $job = join ',', 1 .. 2_000_000;
	my $redis = $small->redis;
	Kvd::Redis->new($node->port)->call(RPUSH => jobs => $job, 'next');
	$proxy->set('link', back_limit => $proxy->counts('link')->{back} + 7_000_000);
	$redis->send_bytes(Kvd::Redis::encoded(qw(LPOP jobs)));
	ok(IO::Select->new($redis->{socket})->can_read(scaled_timeout(60)), 'the client gets a part');
	$proxy->cut('link');
	$proxy->set('link', back_limit => 0);
	ok((eval { $redis->answer } // '') eq "\$${\ length $job}\r\n$job\r\n", '... and the rest');
	is(eval { $redis->call(qw(LPOP jobs)) }, 'next', 'the next job has stayed');
	$small->stop;
};

# The gateway's own idle_timeout is the clock here, so a busy machine delays both events alike.
subtest 'the link falls silent' => sub {
	my $redis = $gateway->wait_ready->redis;
	$redis->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON)], [qw(GET cached)]);
	my $idle = $gateway->redis;
	$idle->call('PING');
	$proxy->set('link', state => 'blocked');
	like($redis->answer, qr/invalidate\r\n_/, 'a cache is emptied');
	is(eval { $idle->call('PING') }, 'PONG', '... as soon as one request for changes has timed out');
	$proxy->heal;
};

sub subscribers_of { return Kvd::Redis->new($node->port)->call(PUBSUB => NUMSUB => $_[0])->[1] }

subtest 'the leader has dropped the counts of subscribers' => sub {
	my ($subscriber, $reader) = map { $gateway->wait_ready->redis } 1, 2;
	$subscriber->ask([qw(SUBSCRIBE news)]);
	my $link = Kvd::GatewayLink->new($node->port);
	my @counts = qw(KVD LISTEN COUNTS 0 0 1 by-hand);
	$link->ask("\1", \@counts);
	$proxy->set('link', state => 'blocked');
	$reader->send_bytes(Kvd::Redis::encoded(qw(GET k)));
	poll_until(sub { subscribers_of('by-hand') + subscribers_of('news') == 0 }, 60, 'the counts to be dropped');

	$link->send_request("\1", [qw(PUBLISH by-hand 1)], id => 100, corked => 1);
	$link->send_request("\1", \@counts, id => 101);
	my ($published) = grep { $_->{id} == 100 } map { $link->next_answer } 1, 2;
	is($published->{answers}, ":1\r\n", 'a PUBLISH that was stuck on the link waits for the counts after it');

	eval { $reader->answer };    # This ends with an error, long after the last report of the counts has timed out.
	my $publisher = $gateway->redis;
	$publisher->send_bytes(Kvd::Redis::encoded(qw(PUBLISH news 1)));
	poll_until(sub { $gateway->redis->call(qw(CLIENT LIST)) =~ /cmd=publish/ }, 30, 'the PUBLISH to wait');
	$proxy->cut('link');
	$proxy->heal;
	is($publisher->answer, ":1\r\n", 'a PUBLISH that waits at the gateway follows the counts on the new link');
	like($subscriber->answer, qr/message/, '... and the subscriber gets it');
};

$gateway->stop;

# A PUBLISH that waits for counts borrows a backend, which the node counts.
subtest 'silent links do not make publishers wait again and again' => sub {
	my ($lost, @links) = map { Kvd::GatewayLink->new($node->port) } 0 .. 8;
	$lost->ask("\1", [qw(KVD LISTEN COUNTS 0 0 1 lost)]);
	sleep 3;    # After this time, the links count as silent.
	undef $lost;
	poll_until(sub { subscribers_of('lost') == 0 }, 60, 'the counts to be dropped');
	my $waits = sub { $node->client->stats->{'pool.left.budget'} };
	my ($began, $before) = (Kvd::Test::now(), $waits->());
	$_->ask("\1", [qw(PUBLISH news 1)]) for @links;
	cmp_ok($waits->() - $before, '<=', 3 + (Kvd::Test::now() - $began) / 2, 'only once in a while');
};
$node->stop;
done_testing;
