#!/usr/bin/perl
#
# recall_without_pool.t - a worker's pop gets an answer if the next leader has no pool, and so takes no recall.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::StopPoint;
use Kvd::Test;

my $cluster = Kvd::Cluster->new(election => 3000, steady => 1, settings => { pool_backends => 1 });
my ($first, $follower, $unpooled) = $cluster->nodes;
$unpooled->{settings} = { pool_backends => 0 };
$cluster->start;
$cluster->wait_for(sub {
	return 1 if $cluster->wait_leader == $first;
	$cluster->kvctl(qw(cluster transfer), $first->name);
	return 0;
}, 60, 'a leader with a pool');
$cluster->wait_settled;

my ($direct, $worker) = ($first->client, Kvd::Redis->new($follower->port));
$worker->call(qw(RPUSH jobs job));
my $point = Kvd::StopPoint->new(transaction => 'any');
$worker->send_bytes(Kvd::Redis::encoded(qw(BLPOP jobs 0)));
$point->wait_held;

# The worker's node lacks the end of the log, so the other one is elected.
$cluster->one_way($first, $follower);
$direct->put(ahead => 1);
$cluster->stop($first);
$point->release;
$cluster->kill9($first);

is($cluster->wait_leader, $unpooled, 'the next leader has no pool');
like(eval { $worker->answer } // $@, qr/\A-ERR outcome unknown/, 'the worker does not wait for ever');
is_deeply($worker->call(qw(BLPOP jobs 0)), [qw(jobs job)], '... and can go on');

$cluster->no_crashes;
$cluster->stop_node($_) for $cluster->running;
done_testing;
