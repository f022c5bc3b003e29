#!/usr/bin/perl
#
# unknown_leader.t - a node that is far behind catches up from a leader that has joined meanwhile.
#
# Why so: the node's list of members is as old as its data, so it has no address for that leader. A new node is in the
# same position after it has installed tables that are older than the leader's membership.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Test;

my $cluster = Kvd::Cluster->new(spare => 1, proxy => 0, steady => 1)->start;
my ($late) = $cluster->followers;
$cluster->wait_same;
$cluster->stop_node($late);
is($cluster->by_leader(sub { $_[0]->put('k', 'new') })->{status}, 'OK', 'a write that one node misses');

my $new = $cluster->blank('n4');
change_members(sub { $cluster->kvctl(@_) }, qr/is a member already/, 'add', 'n4@' . $cluster->peer_address($new));
$cluster->joined('n4');
$new->wait_ready;
$cluster->wait_same;

# After a restart it has none of that log in memory, so the late node has to fetch it.
is($new->kvctl('checkpoint')->{code}, 0, 'a checkpoint at the new node');
$cluster->stop_node($new);
$cluster->start_node($new);
$cluster->wait_for(sub { $cluster->wait_leader == $new or $cluster->kvctl(qw(cluster transfer n4)) && 0 },
	$cluster->patience, 'the new node to lead');

$cluster->start_node($late);
$cluster->wait_same;
like($late->log, qr/far behind: fetching .* from node n4 /, 'the late node fetches from the new leader');
is($late->client->get('k', read => 'local')->{value}, 'new', '... and has the write');
$cluster->no_crashes;
done_testing;
