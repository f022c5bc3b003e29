#!/usr/bin/perl
#
# failovers.t - BullMQ, Sidekiq, Celery and RQ at a follower notice nothing of a failover: no job fails or runs twice.
#
# Why so: a library takes an error answer for a failure of the job, or exits. Producers and workers are busy during each
# fault, and the first fault loses answers, so that writes are surely on their way.
#
# There are two failovers, or KVD_FAILOVERS. KVD_SOAK=1 means ten.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Failovers;
use Kvd::Redis;
use Kvd::Steady;
use Kvd::Test;

# Workers subscribe, and a node closes its subscribers after three election timeouts without a leader.
use constant { ELECTION_MS => 2000, FAILOVERS => $ENV{KVD_FAILOVERS} // ($ENV{KVD_SOAK} ? 10 : 2) };

plan skip_all => 'this suite operates nodes of kvd' if $ENV{KVD_ON_REDIS};
plan skip_all => 'kvd was built without Lua' if !has_lua();
seed();

my @FAULTS = ('the leader is killed, and its last answers are lost', 'the leader is paused', 'the leader is killed',
	'the leader is cut off', 'the leader stops in order');

my %QUEUES = (
	bullmq => { every => 0.01, concurrency => 20 },
	celery => { every => 0.05, results => 1 },
	rq => { every => 0.1 },
	sidekiq => { every => 0.02 },
);

my $site = Kvd::Failovers->start(election => ELECTION_MS);
my @queues;
for my $kind (sort keys %QUEUES) {
	push @queues,
		Kvd::Steady->of_kind($kind, $site->cluster, %{ $QUEUES{$kind} }, name => $kind, port => $site->entry->port);
	$_->pause for @queues;
}

# The producers pause between the faults, or the workers of a slow machine fall further and further behind.
drain(@queues);
for my $fault (map { $FAULTS[ $_ % @FAULTS ] } 0 .. FAILOVERS - 1) {
	wait_for_calls(@queues);
	$site->inflict($fault, sub { check_running($fault, @queues); drain(@queues) });
}
check_running('the end', @queues);
drain(@queues);

check_jobs(Kvd::Redis->new($site->entry->port), @queues);
is($site->outcomes('unknown'), 0, 'the follower counts no unknown outcome') if FAILOVERS;

$_->stop for @queues;
$site->stop;
done_testing;
