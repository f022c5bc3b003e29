#!/usr/bin/perl
#
# paused_clock.t - a leader whose machine was paused together with its clock answers no stale read.
#
# Why so: a hypervisor may stop a machine's clock. The leader then wakes up and believes that it has just heard its
# followers. Here only the other nodes' clocks jump, and the leader's consensus worker hears nothing afterwards.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Clocks;
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::H2;
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Test;

use constant { ELECTION_S => 60, TTL_S => 9 };

plan skip_all => 'the clocks of a program can be set only on Linux' if $^O ne 'linux';

my $cluster = Kvd::Cluster->new(election => 1000 * ELECTION_S, settings => { pool_backends => 1,
	stuck_timeout => '600s', redis_outage => 'error', follower_requests => 'redirect' });
my ($paused, @others) = $cluster->nodes;
my $clocks = Kvd::Clocks->new;
$cluster->start;
$cluster->wait_for(sub { $cluster->kvctl(qw(cluster transfer), $paused->name); $cluster->wait_leader == $paused }, 60,
	'the first node to lead');
for my $node (@others) {
	$cluster->stop_node($node);
	$cluster->start_node($node, under => [ $clocks->under($node) ]);
	$cluster->wait_settled;
}

my @requests = ([qw(GET owner)], [qw(EXISTS heir)], [ 'EVAL', 'return redis.call("GET", KEYS[1])', 1, 'owner' ],
	[ 'EVAL', 'return redis.error_reply(redis.call("GET", KEYS[1]))', 1, 'owner' ], [qw(LPOP jobs)],
	[ 'EVAL', 'redis.call("SET", KEYS[2], 1) return redis.call("GET", KEYS[1])', 2, qw(owner copy) ]);
# Each request runs once beforehand, because the first EVAL of a script stores it, which is a write.
my @clients = map { member($paused, [qw(SET owner alice)]) } @requests;
$clients[$_]->ask($requests[$_]) for 0 .. $#requests;
my $pipeline = member($paused);
my $binary = $paused->client;
is($binary->get('owner')->{value}, 'alice', 'the leader answers reads');
wait_for_etcd_api($paused);
my $etcd = Kvd::H2->new($paused->port);
my $lease = field($etcd->must(GRANT, pb(1 => \TTL_S)), 2);
$cluster->wait_settled;

$cluster->stop($paused);
$cluster->isolate($paused);
$cluster->wait_for(sub {
	return 1 if $cluster->leader;
	$clocks->jump(ELECTION_S / 4);
	return 0;
}, 60, 'another leader');
my $heir = $cluster->wait_leader(of => \@others);
Kvd::Redis->new($heir->port)->ask([qw(SET owner bob)], [qw(SET heir 1)], [qw(RPUSH jobs first)]);
$cluster->cont($paused);

post($clients[$_], $requests[$_]) for 0 .. $#requests;
post($pipeline, [qw(INCR n)], [qw(GET owner)], [qw(INCR n)]);
my ($range, $renewal) = ($etcd->start(RANGE, range_request('owner')), $etcd->start(KEEP_ALIVE, pb(1 => \$lease)));
$etcd->ping;
# A leader answers a renewal that waits for its commit after a third of the TTL, at the latest (rule E6).
is($binary->get('owner', deadline => 1000 * TTL_S / 3 + 300)->{status}, 'TIMEOUT', 'the old leader answers no read');
$etcd->ping;
ok(!$etcd->has_ended($range), "... also in etcd's API");
ok(!$etcd->has_ended($renewal), '... and renews no lease');
is($cluster->stats($paused)->{'replication.role'}, 2, '... although it believes that it leads');
ok(!has_answer($clients[$_]), "... nor @{ $requests[$_] }") for 0 .. $#requests;

$cluster->heal;
unlike($clients[$_]->answer, qr/alice|\A:0|\A\$-1/, "nor is it stale later: @{ $requests[$_] }") for 0 .. $#requests;
unlike(join('', map { $pipeline->answer } 1 .. 3), qr/alice/, '... nor a read between two writes that are lost');
$cluster->no_crashes;

done_testing;
