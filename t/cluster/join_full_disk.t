#!/usr/bin/perl
#
# join_full_disk.t - one copy is enough although the leader's disk is well filled and clients overwrite (rule C13).
#
# Why so: the volume really fills up, and the tables are a 64th of their usual size. The link lets the copy advance in
# steps. In each step a client writes until it is slowed, so the speed of the machine hardly matters.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(sum0);
use Kvd::Cluster;
use Kvd::Mix;
use Kvd::Redis;
use Kvd::Test;
use Kvd::Volume;

use constant { MB => 1 << 20, ROOM => (128 - 36) << 20, STEPS => 16, STEP_MB => 4, BATCH => 32 << 10 };

Kvd::Volume->or_skip;
srand 1;

my $cluster = Kvd::Cluster->new(nodes => 1, spare => 1, all_links => 1, settings => {
	table_size => '1MB', memtable_flush_size => '1MB', disk_reserve => '36MB', wal_segment_size => '1MB',
	compression => 'none', wal_keep => 0, history_retention => 0, snapshot_retention => 0 });
my ($leader) = $cluster->nodes;
my $volume = Kvd::Volume->new($leader->dir, 128);
$cluster->start->wait_leader;
my $redis = Kvd::Redis->new($leader->port);
my $mix = Kvd::Mix->new('4kB', 0.75 * ROOM, patience => scaled_timeout(60));
$mix->load($redis) or die "writes are refused\n";
$leader->kvctl(qw(checkpoint --compact --timeout 60s));

sub metric { return $leader->client->stats($_[0])->{ $_[0] } }

sub write_until_slowed
{
	my ($slowed, $given) = (metric('write.slowed'), $mix->given);
	do {
		$mix->overwrite($redis, BATCH / $mix->live) or die "writes are refused\n";
	} while (metric('write.slowed') == $slowed && $mix->given < $given + MB);
	return;
}

my ($refused, $logged) = ($mix->refused, $leader->log_size);
$cluster->proxy->set('n2>>n1', back_limit => MB);
my $new = $cluster->blank('n2');
change_members(sub { $cluster->kvctl(@_) }, qr/already/, 'add', 'n2@' . $cluster->peer_address($new));

sub is_given_up { return $leader->log($logged) =~ /releases the log and tables/ }
sub copied { return sum0 map { -s || 0 } glob $new->dir . '/incoming/*' }

# Returns the number of pauses that a few small writes cause.
sub pauses_of_small_writes
{
	my $slowed = metric('write.slowed');
	$redis->call(SET => 'lock', 'x' x 400) for 1 .. 20;
	return metric('write.slowed') - $slowed;
}

my $small_pauses;
for my $step (1 .. STEPS) {
	$cluster->proxy->set('n2>>n1', back_limit => $step * STEP_MB * MB);
	# A piece that has arrived only in part is not written, and the kill loses one.
	$cluster->wait_for(sub { copied() > ($step - 1) * STEP_MB * MB || is_given_up() }, 60, 'the copy to advance');
	last if is_given_up();
	write_until_slowed();
	$small_pauses //= pauses_of_small_writes() if $leader->log($logged) =~ /slows fast writers/;
	next if $step != STEPS / 2;
	$cluster->kill9($new);
	$cluster->proxy->cut('n2>>n1');
	$cluster->start_node($new, no_wait => 1);
}
ok(!is_given_up(), 'the leader keeps the copy') or diag $leader->log($logged);
like($leader->log($logged), qr/slows fast writers until another node has copied/, '... and says that it slows writers');
is($small_pauses, 0, '... but not small writes');

# With so little space, the log for a member that is merely absent would be released.
poll_until(sub { $volume->leave_free(42 * MB); metric('space.free') < 43 * MB }, 60, 'the node to see less space');
$cluster->proxy->set('n2>>n1', back_limit => 0);
$cluster->joined('n2');
$cluster->wait_voters(qw(n1 n2));
$volume->release;
my $log = $leader->log($logged);
ok($log !~ /absent member/ || is_given_up(), 'no warning says that the log for the copy is released') or diag $log;
is($mix->refused, $refused, 'no write is refused');
like($new->log, qr/continuing an earlier copy/, 'the copy has outlasted a kill');
like($cluster->kvctl({ timeout => 90 }, qw(--timeout 60s cluster check))->{out}, qr/ 2 of 2 nodes hold the same/,
	'the node joins with the same contents');
ok(poll_until(sub { metric('write.rate_limit') == 0 }, 60, 'the limit to end'), 'writers are no longer slowed');
$cluster->no_crashes;
$cluster->stop_node($_, 'fast') for $cluster->running;
done_testing;
