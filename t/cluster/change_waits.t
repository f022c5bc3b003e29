#!/usr/bin/perl
#
# change_waits.t - a change of the members waits for what the leader has begun by itself.
#
# Why so: a new leader first commits a record of its own, and perhaps the members' addresses. A script that adds a node
# just then must not fail. Slow syncs make that moment long.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;

seed();
my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0)->start;
my $old = $cluster->wait_leader;
my ($new, $other) = $cluster->followers;

$cluster->slow_disk($_, 250) for $cluster->nodes;
Kvd::Test::change_members(sub { $old->kvctl(@_) }, qr/it leads already/, 'transfer', $new->name);
my $r = $new->kvctl(qw(--timeout 60s cluster remove), $other->name);
is($r->{code}, 0, 'a leader that has just been elected removes a member') or diag $r->{err};
like($r->{out}, qr/removed \w+; 2 voters stay/, '... and says so');
$cluster->slow_disk($_, 0) for $cluster->nodes;
$cluster->stop_node($_) for $cluster->running;
done_testing;
