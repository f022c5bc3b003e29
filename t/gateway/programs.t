#!/usr/bin/perl
#
# programs.t - BullMQ, Sidekiq, Celery, RQ, a counter and a subscriber notice no failure of a node through a gateway.
#
# Why so: the libraries are unchanged, and are never told to rest, so an event may fall between any two requests of a
# job. A machine that is switched off says nothing, and its connections are reset only when it is back. So that node
# freezes first, and is killed just before its next start. A node that is cut off still answers the gateway.
#
# Each event hits the leader once, and lasts until all programs have continued. With KVD_SOAK=1, it hits each node as
# the leader and then a follower, lasts longer than a request waits, and the longest pauses are noted.
# KVD_GATEWAYS=50 runs that many gateways, each with a counter and a subscriber.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(max sum0);
use Kvd::Counters;
use Kvd::Gateway;
use Kvd::Pauses;
use Kvd::Production;
use Kvd::Redis;
use Kvd::Steady;
use Kvd::Test;

use constant { SOAK => $ENV{KVD_SOAK}, GATEWAYS => $ENV{KVD_GATEWAYS} // 1, LONG_EVENT_S => 12 };

Kvd::Production->or_skip;
plan skip_all => 'this suite operates nodes of kvd' if $ENV{KVD_ON_REDIS};
plan skip_all => 'kvd was built without Lua' if !has_lua();
plan skip_all => 'the libraries are not installed: make test-deps' if !node_with('ioredis');

my $cluster = Kvd::Production->new(election => 1000, steady => 1)->start;
wait_for_channels($cluster->nodes);
my @gateways = map { Kvd::Gateway->new("gw$_", $cluster)->start->wait_ready } 1 .. GATEWAYS;
my @queues = map {
	Kvd::Steady->of_kind($_, $cluster, name => $_, port => $gateways[0]->port, plain => 1, results => 1, every => 0.15)
} qw(bullmq celery rq sidekiq);
my %targets;
@targets{ "$_:counter", "$_:subscriber" } = ($gateways[$_]->redis_url) x 2 for keys @gateways;
my $counters = Kvd::Counters->new;
$counters->start(js => \%targets, every => GATEWAYS > 1 ? 0.1 : 0.01);

sub wait_for_programs { $counters->wait_for_calls; return wait_for_calls(@queues) }
sub start_again { my ($node) = @_; return $cluster->start_node($node) }

# Each event has what begins it, and what ends it.
my %EVENTS = (
	'is killed' => [ sub { $cluster->kill9(@_) }, \&start_again ],
	'freezes' => [ sub { $cluster->stop(@_) }, sub { $cluster->cont(@_) } ],
	'is switched off' => [ sub { $cluster->stop(@_) }, sub { $cluster->kill9(@_); start_again(@_) } ],
	'is cut off' => [ sub { $cluster->isolate(@_) }, sub { $cluster->heal } ],
	'restarts' => [ sub { $cluster->stop_node(@_) }, \&start_again ],
);

wait_for_programs();
my $pauses = SOAK && Kvd::Pauses->start(counters => $counters->report, map { ($_->name => $_->report) } @queues);
my %longest;

sub inflict
{
	my ($node, $what, $seconds) = @_;
	my ($begin, $end) = @{ $EVENTS{$what} };
	my $name = $node->name . ($node == $cluster->wait_leader ? ', the leader,' : '') . " $what";
	$pauses->take if SOAK;
	$begin->($node);
	wait_for_programs();
	sleep $seconds if SOAK;
	$end->($node);
	$cluster->wait_settled;
	wait_for_programs();
	my @noticed = ((map { $counters->take($_) } qw(wrong error closed)), map { $_->said('error'), $_->exited } @queues);
	is(join("\n", @noticed), '', "$name: no program notices it");
	return if !SOAK;
	my %paused = $pauses->take;
	note 'pauses in seconds: ', join ', ', map {"$_ $paused{$_}"} sort keys %paused;
	$longest{$what} = max(values %paused, $longest{$what} // 0);
	return;
}

sub make_leader
{
	my ($node) = @_;
	$cluster->administer(qr/already/, qw(cluster transfer), $node->name) if $cluster->wait_leader != $node;
	$cluster->wait_settled;
	return $node;
}

sub hit_nodes
{
	my ($what) = @_;
	inflict(make_leader($_), $what, LONG_EVENT_S) for SOAK ? $cluster->nodes : ();
	return inflict(SOAK ? ($cluster->followers)[0] : $cluster->wait_leader, $what, LONG_EVENT_S);
}

sub restart_nodes { inflict($_, 'restarts', 0) for $cluster->wait_leader, $cluster->followers; return }

# Only the cut needs the proxies between the nodes, and they would make the pause after a kill longer than it is.
hit_nodes('is cut off');
$cluster->bypass_proxy;
restart_nodes();
hit_nodes($_) for 'is killed', 'freezes', 'is switched off';
restart_nodes();
note "the longest pause when a node $_: $longest{$_} s" for sort keys %longest;

drain(@queues);
check_jobs($gateways[0]->redis, @queues);
is(sum0(map { $_->metric('lost_answers_unknown_total') } @gateways), 0, 'no outcome stayed unknown');

$_->stop for $pauses || (), $counters, @queues;
is(join('', grep { $_ != 0 } map { $_->stop } @gateways), '', 'the gateways stop');
$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
