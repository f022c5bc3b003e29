#!/usr/bin/perl
#
# thin_link.t - a message that has waited on its link counts from when it was sent (rules C8 and T2).
#
# Each message that the follower gets is complete in itself, and it applies all at once. Only the stamps show the age.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(max);
use Time::HiRes qw(time);
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Redis;
use Kvd::Test;

my $cluster = Kvd::Cluster->new(election => 1000, steady => 1, settings => { redis_outage => 'error' })->start;
my $leader = $cluster->wait_leader;
my ($node) = $cluster->followers;
my $link = $leader->name . '>' . $node->name;
my ($writer, $asker, $subscriber) = map { Kvd::Redis->new($_->port) } $leader, $node, $node;

$subscriber->ask([qw(SUBSCRIBE news)]);
$cluster->proxy->set($link, rate => 20_000);
$writer->call('SET', 'k', 'x' x 4000) for 1 .. 200; # 40 seconds of the link
ok(eval { poll_until(sub { $cluster->stats($node)->{'replication.lag_ms_max'} > 7000 }, 30) }, 'the lag grows');
is(Kvd::Http->new($node->port)->ask(GET => '/readyz')->{code}, 503, 'the node is not ready');
my $before = time;
cmp_ok(sprintf('%d.%06d', @{ $asker->call('TIME') }), '>=', max(int $before, $before - 0.25), 'TIME is right');
unlike($node->log, qr/wall clock/, 'the clock is not called wrong');
like($subscriber->answer, qr/\A-MASTERDOWN/, 'a subscriber is told');

$cluster->proxy->set($link, rate => 0);
ok(eval { poll_until(sub { !$cluster->stats($node)->{'replication.behind'} }, 60) }, 'the node catches up');
$cluster->no_crashes;
done_testing();
