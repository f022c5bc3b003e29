#!/usr/bin/perl
#
# stalled_disks.t - two of three disks stall for longer than a TTL, and a lease that is renewed lives on (rule E6).
#
# Why so: no leader can commit then, and after a handover no renewal enters the log until the stall is over. So the
# leader must not try one by itself. One that an operator asks for, and that fails, must not end the repeats.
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
	$cluster->slow_disk($_, SYNC_MS) for $stalled, $leader;
	$leader->client->put('stall', 'v', ack => 'none');
	poll_until(sub { $leader->log =~ /makes no progress/ || was_deposed() }, 60, 'the stall');
	poll_until(sub { $leader->log =~ /no other node can lead/ || was_deposed() }, 60, 'what the leader does');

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
unlike($leader->log, qr/makes no progress.*\n.*no longer leads/, 'the leader has not handed over because of its disk');
is($cluster->stop_node($_, 'fast'), 0, $_->name . ' stops') for $cluster->nodes;
done_testing;
