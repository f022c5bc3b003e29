#!/usr/bin/perl
#
# redis_dialogs.t - pub/sub, keyspace notifications and tracking send what Redis 7.0 sends, byte by byte.
#
# Why so: libraries were written against Redis, and these features need several connections. So t/data/dialogs_*.txt
# hold what redis-server 7.0.15 sent to each of three clients after each step. With KVD_RECORD=1 they are made anew. All
# steps run on a single node, and with all clients on a follower. Kvd::Dialogs describes the files.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Dialogs;
use Kvd::Paths;
use Kvd::Redis;

$ENV{KVD_TEST_NO_PERIODIC_LOOK} = 1;

my @lists = glob "$FindBin::Bin/../data/dialogs_*.txt";
if ($ENV{KVD_RECORD}) {
	my $port = start_redis() or die "redis-server 7.0 is needed to record\n";
	record_dialog($_, $port) for @lists;
}

my $node = Kvd::Test->new('main')->init->start;
wait_for_channels($node);
for my $path (@lists) {
	compare_dialog('on a single node', $path, $node->port, $_, sub { }) for 2, 3;
}
is($node->stop, 0, 'stop');

$ENV{KVD_TEST_TYPE_LIMITS} = Kvd::Paths::tiny_strings();
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0)->start;
my ($follower) = $cluster->followers;
my $leader = $cluster->leader;
wait_for_channels($follower);

sub settle
{
	my $wanted = $cluster->stats($leader, 'log.')->{'log.applied'};
	poll_until(sub { $cluster->stats($follower, 'log.')->{'log.applied'} >= $wanted }, 60, 'the follower');
	return;
}
compare_dialog('on a follower', $_, $follower->port, 3, \&settle) for @lists;
$cluster->stop_node($_) for $cluster->running;
done_testing;
