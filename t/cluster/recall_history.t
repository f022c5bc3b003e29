#!/usr/bin/perl
#
# recall_history.t - history reaches back far enough to tell what became of a forwarded write (rule N7).
#
# Why so: a recall searches from the last position that the sender knew. So another client writes after that, and the
# suite waits until the node would have given that part of its history up.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Cluster;
use Kvd::Gateway;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Volume;

use constant MB => 1 << 20;

Kvd::Volume->or_skip;
my $cluster = Kvd::Cluster->new(all_links => 1, election => 1000, steady => 1,
	settings => { history_max_size => '1MB', disk_reserve => '32MB', memtable_flush_size => '2MB' });
my %volume = map { $_->name => Kvd::Volume->new($_->dir, 96) } $cluster->nodes;
$cluster->start;

sub wait_stats
{
	my ($node, $condition, $what) = @_;
	return $cluster->wait_for(sub { $condition->($cluster->stats($node) // return 0) }, 60, $what);
}

subtest 'a quiet gateway beside a busy client' => sub {
	my $gateway = Kvd::Gateway->new('gw', $cluster)->start->wait_ready;
	my ($leader, $quiet) = ($cluster->wait_leader, $gateway->redis);
	is($quiet->call(qw(INCR quiet)), 1, 'it writes once');
	my $known = $cluster->stats($leader)->{'log.inserted'};
	Kvd::Redis->new($leader->port)->ask(([ SET => busy => 'x' x 100_000 ]) x 30);
	wait_stats($_, sub { $_[0]{'history.floor'} > $known }, 'history to move on') for $cluster->nodes;
	sleep 3; # nothing shows when the gateway has asked for the position
	$cluster->stop($leader);
	is($quiet->call(qw(INCR quiet)), 2, 'its next write comes through a failover');
	$cluster->cont($leader);
	$gateway->stop;
};

subtest 'a nearly full disk' => sub {
	$cluster->wait_settled;
	my ($leader, $follower) = ($cluster->wait_leader, $cluster->followers);
	my ($direct, $forwarded) = map { Kvd::Redis->new($_->port) } $leader, $follower;
	my $link = $follower->name . '>>' . $leader->name;
	$leader->kvctl(qw(checkpoint --timeout 60s));
	wait_stats($leader, sub { $volume{ $leader->name }->leave_free(37 * MB); $_[0]{'space.tight'} }, 'a tight disk');
	is($forwarded->call(qw(INCR n)), 1, 'it still takes writes');

	$cluster->proxy->set($link, hold => 'back');
	$forwarded->send_bytes(Kvd::Redis::encoded(qw(INCR n)));
	poll_until(sub { $direct->call(qw(GET n)) == 2 }, 60, 'the write');
	$direct->call(SET => other => $_) for 1, 2;
	my $end = $cluster->stats($leader)->{'log.applied'};
	wait_stats($leader, sub { $_[0]{'snapshot.floor'} >= $end }, 'the snapshots to be given up');
	sleep 1; # history follows them
	$cluster->proxy->cut($link);
	$cluster->proxy->set($link, hold => '-');
	is($forwarded->answer, ":2\r\n", 'an answer that was lost for seconds is found');
};

$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
