#!/usr/bin/perl
#
# large.t - large answers and requests delay no small ones on a link, and a client that reads slowly is not closed.
#
# Why so: a proxy makes the link thin, and the bytes that it has forwarded tell what came first (rule O10).
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Select;
use Time::HiRes qw(sleep);
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Test;

my $cluster = Kvd::Cluster->new(nodes => 2, all_links => 1,
	settings => { follower_reads => 'forward',
		pool_backends => 1, follower_requests => 'forward', user_memory => '12MB' })->start;
my ($leader, $follower) = ($cluster->leader, $cluster->followers);
my ($proxy, $link) = ($cluster->proxy, $follower->name . '>>' . $leader->name);
my ($small, @large) = map { Kvd::Redis->new($follower->port) } 0 .. 14;
my $value = join '', map { sprintf '%09d,', $_ } 1 .. 100_000;
my $direct = Kvd::Redis->new($leader->port);
$direct->call(MSET => small => 1, large => $value, huge => $value x 13);
$small->call(qw(GET small));

say_why('large answers');
my $http = Kvd::Http->new($follower->port);
$proxy->set($link, rate => 2_000_000, window => 65536);
post($_, [qw(GET large)], [qw(GET small)]) for @large;
$http->send_request(GET => '/v1/kv/large', fields => ['Connection: close']);
poll_until(sub { $proxy->counts($link)->{back} > 1_000_000 }, 60, 'the first answers');
is($small->call(qw(GET small)), 1, 'a small answer comes');
cmp_ok($proxy->counts($link)->{back}, '<', 11_000_000, '... before many of the large ones');
close pop(@large)->socket;
$proxy->heal;
is(scalar(grep { $_->answer . $_->answer eq "\$1000000\r\n$value\r\n\$1\r\n1\r\n" } @large),
	scalar @large, 'each client gets its own answers whole and in order');
ok($http->answer->{body} eq $value, '... also the last one of a connection');

say_why('large requests');
my $before = $proxy->counts($link)->{there};
$proxy->set($link, rate => 200_000);
post($_, [ 'SET', 'copy', $value ]) for @large[ 0, 1 ];
poll_until(sub { $proxy->counts($link)->{there} > $before + 400_000 }, 60, 'a part of the first request');
is($small->call(qw(INCR n)), 1, 'a small request is done');
ok(!has_answer($large[0]) || !has_answer($large[1]), '... before the large ones');
$proxy->heal;
is($_->answer, "+OK\r\n", 'a large one is done, too') for @large[ 0, 1 ];

# For a while in which the server is stopped, which must not count against the reader.
sub read_until_quiet
{
	my ($reader) = @_;
	my $socket = $reader->socket;
	1 while IO::Select->new($socket)->can_read(1.2) && sysread $socket, $reader->{in}, 65536, length $reader->{in};
	return;
}

say_why('slow readers of a user who is beyond user_memory');
for my $node ($leader, $follower) {
	my $reader = narrow_member($node);
	post($reader, [qw(GET huge)]);
	for (my $reads = 0; length $reader->{in} < 13_000_013; $reads++) {
		sysread $reader->socket, $reader->{in}, 65536, length $reader->{in} or last;
		sleep 0.02 if $reads < 200;
		together($leader, sub { read_until_quiet($reader) }) if $reads == 200;
	}
	ok($reader->{in} eq "\$13000000\r\n" . $value x 13 . "\r\n", 'one at ' . $node->name . ' gets all of its answer');
}

$cluster->no_crashes;
done_testing;
