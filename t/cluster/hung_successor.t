#!/usr/bin/perl
#
# hung_successor.t - a leader that stops hands over to a follower that answers, and not to one that has just hung.
#
# Why so: the hung follower has the whole log and comes first among the members, so all else speaks for it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Test;

my $cluster = Kvd::Cluster->new(proxy => 0)->start;

for my $mode (qw(smart fast)) {
	my $leader = $cluster->wait_leader;
	my ($hung, $healthy) = $cluster->followers;
	my ($logged, $healthy_logged) = map { $_->log_size } $leader, $healthy;
	$cluster->stop($hung);
	if ($mode eq 'smart') { # it would wait for the suite's own connection
		$leader->signal('TERM');
		poll_until(sub { $leader->log($logged) =~ /letting another node lead/ }, 60, 'the handover to begin');
	}
	$cluster->stop_node($leader);
	# Without the old leader's vote, which is gone now, it could not be elected.
	ok(eval { poll_until(sub { $healthy->log($healthy_logged) =~ /this node is the leader/ }, 10) },
		"a $mode stop hands over to the healthy follower");
	$cluster->cont($hung);
	$cluster->start_node($leader);
	$cluster->wait_settled;
}

$cluster->stop_node($_) for $cluster->nodes;
done_testing;
