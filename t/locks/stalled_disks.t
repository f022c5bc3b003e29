#!/usr/bin/perl
#
# stalled_disks.t - two of three disks stall for longer than a TTL, and a lease that is renewed lives on (rule E6).
#
# Why so: no leader can commit then, and after a handover no renewal enters the log until the stall is over. So the
# leader must not try one by itself. One that an operator asks for, and that fails, must not end the repeats.
# Disks never stall at the same moment. Here the follower's disk takes one record more than the leader's.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(time);
use Kvd::Cluster;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Test;

use constant { TTL_S => 10, SYNC_MS => 20_000, RENEW => '/v1/lease/0000000000000001' };

my $cluster = Kvd::Cluster->new(nodes => 3, election => 1000, steady => 1, proxy => 0)->start;
my $leader = $cluster->wait_leader;
my ($stalled) = $cluster->followers;
Kvd::Etcd::wait_for_etcd_api($leader);
# A consensus worker does nothing else while it syncs the members of a new cluster. It has done that once it
# has passed on a later write.
for my $node ($cluster->nodes) {
	poll_until(sub { $node->log =~ /members: / }, 60, 'the first configuration');
}

sub was_deposed { return scalar($leader->log =~ /no longer leads/) }
sub inserted { return $cluster->stats($leader)->{'log.inserted'} }
sub status_of { my ($key) = @_; return $cluster->wait_leader->client->get($key)->{status} }

# Returns whether the second disk had stalled well before the leader judges its own, which it does after 3 s.
sub stall_disks
{
	my $began = time;
	my $settled = inserted();
	poll_until(sub { $cluster->stats($leader)->{'log.durable'} >= $settled }, 60, "the leader's last sync");
	$cluster->slow_disk($leader, SYNC_MS);
	$leader->client->put('ahead', 'v', ack => 'none');
	my $ahead = inserted();
	poll_until(sub { $cluster->stats($stalled)->{'log.durable'} >= $ahead || was_deposed() }, 60, 'one more record');
	$cluster->slow_disk($stalled, SYNC_MS);
	$leader->client->put('stall', 'v', ack => 'none');
	return time - $began < 1;
}

my $decision; # the first one that the leader makes about its disk

# What the machine was too busy for, if anything. Such a run tells nothing about the lease.
sub renew_while_stalled
{
	my $granted = time;
	my $etcd = Kvd::Etcd->new($leader->port);
	my %id = (renewed => 1, abandoned => 2);
	for my $key (sort keys %id) {
		$etcd->call('lease/grant', { ID => $id{$key}, TTL => TTL_S });
		$etcd->put($key, 'v', lease => $id{$key});
	}
	$cluster->wait_settled;
	my $logged = $leader->log_size;
	stall_disks() or return 'the second disk stalled too late';
	poll_until(sub { $leader->log($logged) =~ /makes no progress.*\n/ || was_deposed() }, 60, 'the stall');
	($decision) = ($leader->log($logged) =~ s/no longer leads.*//sr) =~ /(makes no progress.*)/;

	my $before = inserted();
	my $http = Kvd::Http->new($leader->port)->send_request(POST => RENEW, body => '');
	for my $record ('the renewal', 'its first repeat') {
		poll_until(sub { inserted() > $before || time - $granted > TTL_S }, 60, $record);
		$before = inserted();
	}
	my $late = time - $granted > TTL_S - 2;
	$leader->kvctl(qw(--timeout 2s cluster transfer), $stalled->name);
	$cluster->slow_disk($_, 0) for $cluster->nodes;
	$cluster->by_leader(sub { $_[0]->put('after', 'v') }, seconds => 120);
	poll_until(sub {
		Kvd::Http->new($leader->port)->ask(POST => RENEW, body => '');
		return status_of('abandoned') eq 'NOT_FOUND';
	}, 60, 'the end of the lease that nobody renews');
	return $late ? 'the renewal was late' : was_deposed() ? 'there was an election' : '';
}

SKIP: {
	my $trouble = eval { renew_while_stalled() };
	my $error = $@;
	die $error if !defined $trouble && !was_deposed();
	skip $trouble // 'there was an election', 2 if $trouble // 1;
	is(status_of('renewed'), 'OK', 'the lease lives on, unlike the one that nobody renews');
	is(Kvd::Http->new($leader->port)->ask(POST => RENEW, body => '')->{code}, 200, 'and can be renewed');
}
SKIP: {
	skip 'the machine was too busy to stall two disks under one leader', 1 if !defined $decision;
	like($decision, qr/other disks stall, too/, 'the leader does not hand over because of its disk');
}
$cluster->slow_disk($_, 0) for $cluster->nodes;
is($cluster->stop_node($_, 'fast'), 0, $_->name . ' stops') for $cluster->nodes;
done_testing;
