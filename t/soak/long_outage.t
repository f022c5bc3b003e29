#!/usr/bin/perl
#
# long_outage.t - BullMQ, Sidekiq and Celery come through a minute without a leader, behind a gateway.
#
# Why so: the workers are never told to rest, so the outage may begin between any two requests of a job. The nodes only
# lose each other, so writes stay in doubt until the end.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Gateway;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Steady;
use Kvd::Test;

use constant OUTAGE_S => 65;

plan skip_all => 'it takes more than a minute: set KVD_SOAK=1' if !$ENV{KVD_SOAK};
Kvd::Production->or_skip;
plan skip_all => 'kvd was built without Lua' if !has_lua();
plan skip_all => 'the libraries are not installed: make test-deps' if !node_with('bullmq');

my $cluster = Kvd::Production->new(election => 3000, steady => 1)->start;
wait_for_channels($cluster->nodes);
my $gateway = Kvd::Gateway->new('gateway', $cluster)->start->wait_ready;
my @queues = map {
	Kvd::Steady->of_kind($_, $cluster, name => $_, port => $gateway->port, plain => 1, results => 1, every => 0.05)
} qw(bullmq celery sidekiq);
wait_for_calls(@queues);

$cluster->proxy->set([ $cluster->proxy->links ], state => 'blocked');
sleep OUTAGE_S;
is($cluster->leader, undef, 'there is no leader');
$cluster->heal;
$cluster->wait_settled;
check_running('after the outage', @queues);
my $sidekiq = $queues[-1];
my $done = $sidekiq->said('done');
ok(poll_until(sub { $sidekiq->said('done') > $done }, 180, 'a job of Sidekiq'), 'Sidekiq runs jobs again');
# Sidekiq's pop times out after a minute, and may then lose its job, as doc/queues.md says.
drain(my @others = grep { $_ != $sidekiq } @queues);
is(join(' ', $_->jobs_not_done), '', $_->name . ' runs each job') for @others;

$_->stop for @queues, $gateway;
$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
