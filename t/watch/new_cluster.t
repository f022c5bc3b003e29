#!/usr/bin/perl
#
# new_cluster.t - at a follower of a new cluster, a request that needs history waits a second for it to begin.
#
# Why so: a follower knows the feature level one record before history begins. A stop point makes that moment last. A
# loaded machine may use up the second, so a refusal is wrong only if it comes early.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;
use Kvd::Watch;

use constant WAIT_S => 0.99;

my $point = Kvd::StopPoint->new('history-begin' => 'any');
my $cluster = Kvd::Cluster->new(proxy => 0)->start;
$cluster->wait_leader;
my ($follower) = $cluster->followers;
my $port = $follower->port;

sub now { return clock_gettime(CLOCK_MONOTONIC) }
sub redis { return join '', Kvd::Redis->new($port)->ask([@_]) }

my %requests = (
	SUBSCRIBE => sub { redis(qw(SUBSCRIBE news)) },
	'CLIENT TRACKING' => sub { (Kvd::Redis->new($port)->ask([qw(HELLO 3)], [qw(CLIENT TRACKING ON)]))[1] },
	'a watch over HTTP' => sub { Kvd::Http->new($port)->ask(GET => '/v1/watch?prefix=&wait=1ms')->{body} },
	"a watch of etcd's API" => sub { Kvd::Etcd->new($port)->watch(key => 'k')->{created}{cancel_reason} });
# A connection with a backend of its own sleeps in this wait, but only once the node knows the feature level.
poll_until(sub { my $began = now(); Kvd::Watch->once($follower->client, key => 'k'); now() - $began >= WAIT_S }, 60,
	'the follower to know the feature level');
for my $name (sort keys %requests) {
	my $began = now();
	like($requests{$name}->(), qr/history has not begun/, "$name is refused if history does not begin");
	cmp_ok(now() - $began, '>=', WAIT_S, "$name has waited for history");
}

my $subscriber = Kvd::Redis->new($port);
my $began = now();
$subscriber->send_bytes("SUBSCRIBE news\r\n");
is(redis('PING'), "+PONG\r\n", 'the pool serves others meanwhile');
$point->release;
my $answer = $subscriber->answer;
ok($answer =~ /\A\*3\r\n\$9\r\nsubscribe\r\n/ || $answer =~ /history has not begun/ && now() - $began >= WAIT_S,
	'a SUBSCRIBE that waits succeeds when history begins') or diag $answer;
poll_until(sub { redis(qw(SUBSCRIBE news)) =~ /\A\*3/ }, 60, 'history to begin');
done_testing;
