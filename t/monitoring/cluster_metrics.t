#!/usr/bin/perl
#
# cluster_metrics.t - what /metrics of three nodes tells of a failover.
#
# Why so: a failover takes a second, and Prometheus looks every fifteen. Who leads at both ends says nothing of what
# happened between them, so there have to be counters, on nodes that did not fail.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Metrics;

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, steady => 1, election => 1000)->start;
my $leader = $cluster->wait_leader;
my ($heir, $other) = $cluster->followers;
my $election_s = $cluster->election / 1000;

sub m_of { return metrics($_[0]{client_port}) }

# 1. Who is who, and who is how far behind: the leader knows of all others.
is(m_of($_)->{ 'kvd_node_info{name="' . $_->name . '"}' }, 1, $_->name . ' tells its name') for $cluster->nodes;
for my $peer ($heir, $other) {
	my $label = '{peer="' . $peer->name . '"}';
	$cluster->wait_for(sub {
		my $m = m_of($leader);
		return 4 == grep { defined $m->{"kvd_$_$label"} }
			qw(replication_lag_bytes replication_lag_seconds peer_acked_position_bytes peer_silence_seconds);
	}, 60, 'the lag of ' . $peer->name);
	is(m_of($leader)->{"kvd_peer_up$label"}, 1, $peer->name . ' is up');
}
is_deeply([ grep {/^kvd_replication_lag_\w+\{/} keys %{ m_of($heir) } ], [],
	'a follower knows the lag of no other node');

# 2. The leader dies.
my %before = map { $_->name => m_of($_) } $heir, $other;
$cluster->kill9($leader);
$cluster->wait_leader;
for my $node ($heir, $other) {
	my ($was, $is) = ($before{ $node->name }, m_of($node));
	cmp_ok($is->{kvd_leader_changes_total}, '>', $was->{kvd_leader_changes_total}, $node->name . ' has another leader');
	cmp_ok($is->{kvd_leaderless_seconds_total} - $was->{kvd_leaderless_seconds_total}, '>', 0,
		'... and had none for a while');
	is($is->{ 'kvd_peer_up{peer="' . $leader->name . '"}' }, 0, '... and the old one is down');
}

# 3. The time without a leader is told while it lasts.
$leader = $cluster->wait_leader;
my ($last) = grep { $_ != $leader } $heir, $other;
$cluster->kill9($leader);
$cluster->wait_for(sub { !m_of($last)->{kvd_leader_known} }, 60, 'a node that knows no leader');
my $missed = m_of($last)->{kvd_leaderless_seconds_total};
$cluster->wait_for(sub { m_of($last)->{kvd_leaderless_seconds_total} > $missed + $election_s }, 60,
	'more time without one');
is(m_of($last)->{kvd_is_leader}, 0, 'one of three does not lead');

done_testing;
