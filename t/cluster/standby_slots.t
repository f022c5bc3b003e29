#!/usr/bin/perl
#
# standby_slots.t - what clients of Redis Cluster learn of a standby: only the standby itself lists it.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Test;

my ($proxy, %shard) = Kvd::Shards::clusters({ settings => { redis_clients => 'cluster' } }, a => 2, b => 1);
my ($follower) = $shard{a}->followers;
my ($voter, $standby) = map { Kvd::Redis->new($_->port) } $shard{a}->leader, $follower;
my ($voter_id, $id) = map { $_->call(qw(CLUSTER MYID)) } $voter, $standby;

my $r = $shard{a}->kvctl(qw(cluster demote), $follower->name);
is($r->{code}, 0, 'a follower becomes a standby') or die $r->{err};
poll_until(sub { $voter->call(qw(CLUSTER NODES)) !~ /$id/ });
my ($epoch) = $voter->call(qw(CLUSTER INFO)) =~ /current_epoch:(\d+)/;
poll_until(sub { ($standby->call(qw(CLUSTER INFO)) =~ /current_epoch:(\d+)/)[0] >= $epoch });

is($standby->call(qw(CLUSTER MYID)), $id, 'it keeps its id');
like($standby->call(qw(CLUSTER NODES)), qr/^$id \S+ myself,slave $voter_id /m, 'it is a replica of the only voter');
like($standby->call(qw(CLUSTER INFO)), qr/known_nodes:3\r/, 'it counts itself');
for my $list (qw(SLOTS SHARDS)) {
	like(($standby->ask([ 'CLUSTER', $list ]))[0], qr/$voter_id.*$id/s, "it is in its own $list");
	unlike(($voter->ask([ 'CLUSTER', $list ]))[0], qr/$id/, '... but not in those of a voter');
}
$_->stop for map { $_->nodes } values %shard;
done_testing;
