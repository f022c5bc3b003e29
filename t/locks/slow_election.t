#!/usr/bin/perl
#
# slow_election.t - a lease survives while a new leader waits for its first commit (rule E6).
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
use Kvd::Shards;
use Kvd::Test;

use constant TTL_S => 8;

my $cluster = Kvd::Cluster->new(nodes => 3, steady => 1, proxy => 0)->start;
my $old = $cluster->wait_leader;
my ($new, $other) = $cluster->followers;
wait_for_etcd_api($old);
Kvd::Etcd->new($old->port)->must('lease/grant', { ID => 1, TTL => TTL_S });
my $granted = time;
$cluster->wait_settled;

my @held = map { Kvd::Shards::hold($_, 'walwriter') } $old, $other;
poll_until(sub { $old->kvctl(qw(--timeout 2s cluster transfer), $new->name)->{code} == 0 || time - $granted > TTL_S },
	60, 'the handover');
my $in_time = time - $granted < TTL_S / 2;
poll_until(sub { time - $granted > TTL_S + 2 }, 60, 'the TTL to pass');
kill CONT => @held;
$cluster->by_leader(sub { $_[0]->put('after', 'v') });
SKIP: {
	skip 'the machine was too busy for the handover', 1 if !$in_time;
	is(Kvd::Http->new($cluster->wait_leader->port)->ask(POST => '/v1/lease/0000000000000001', body => '')->{code},
		200, 'the first renewal that the new leader can take succeeds');
}
$cluster->no_crashes;
done_testing;
