#!/usr/bin/perl
#
# followers.t - all nodes deliver the same changes, and a node that is cut off says so.
#
# Why so: a client resumes at any node. Elsewhere, watches have hung on a member without a leader, and progress has been
# reported from before a cursor that the node had not reached.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Proto qw(:all);
use Kvd::Shards;
use Kvd::Watch;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1; # it would hide a lost wake-up
my $cluster = Kvd::Cluster->new(nodes => 3, steady => 1, election => 1500)->start;
my $leader = $cluster->wait_leader;
my ($follower, $other) = $cluster->followers;

sub put { my @args = @_; return $cluster->by_leader(sub { $_[0]->put(@args) })->{version} }
sub watch { my ($node, %o) = @_; return Kvd::Watch->start($node->client, prefix => 'k', progress => 50, %o) }

poll_until(sub { !Kvd::Watch->once($_->client, key => 'k', deadline => 1)->{error} }, 30, 'history to begin')
	for $cluster->nodes;
my $cursor = put('start', 1);

# --- expiry in a quiet cluster -----------------------------------------------------------------------------
my $w = watch($follower, cursor => $cursor);
put('k1', 'short', ttl => 100);
my @changes = map { $w->change } 1, 2;
is(Kvd::Watch::text_of(@changes), 'put k1=short; expire k1', "a follower's watcher makes the leader move log time");
for my $node ($leader, $other) {
	my $later = watch($node, cursor => $cursor);
	is_deeply([ map { $later->change } 1, 2 ], \@changes, $node->name . ' has the same revisions, times and events');
}

# --- a node that is behind the cursor ----------------------------------------------------------------------
my $replay = Kvd::Shards::hold($other, 'replay');
$cursor = put('k2', 'seen elsewhere') + 1;
my @behind = map { watch($other, cursor => $cursor, initial => $_) } 0, 1;
is($behind[0]->page->{cursor}, $cursor, 'a node that is behind reports no lower cursor than was asked for');
put('k3', 'new');
kill 'CONT', $replay;
is($behind[0]->text, 'put k3=new', '... and goes on from there');
is($behind[1]->text(2), 'put k2=seen elsewhere; put k3=new', '... also with initial keys');

# --- a change of leader ------------------------------------------------------------------------------------
$cursor = put('k4', 'before');
my @watches = map { watch($_, cursor => $cursor) } $cluster->nodes;
is($cluster->kvctl('cluster', 'transfer', $follower->name)->{code}, 0, 'another node leads');
put('k5', 'after');
is($_->text(2), 'put k4=before; put k5=after', '... which ends no watch') for @watches;

# --- a leader that is cut off ------------------------------------------------------------------------------
$leader = $cluster->wait_leader;
my @rest = $cluster->followers;
$w = watch($leader);
my $writer = $leader->client;
$cluster->isolate($leader);
$writer->put('k6', 'lost', ack => 'local');
is($w->failure->{status}, 'NOT_LEADER', 'a node that is cut off ends its watches');
is(scalar @{ $w->{changes} }, 0, '... and has delivered nothing that was not committed');
is(Kvd::Watch->once($leader->client, key => 'k')->failure->{status}, 'NOT_LEADER', '... and refuses new ones');
$cluster->by_leader(sub { $_[0]->put('k7', 'kept') }, of => \@rest);
is(watch($cluster->wait_leader(of => \@rest), cursor => $w->{cursor})->text, 'put k7=kept',
	'its cursor works elsewhere');

$cluster->heal;
$cluster->wait_same;
done_testing;
