#!/usr/bin/perl
#
# full_node.t - a backup of a node whose own disk is well filled, nearly full, or full.
#
# Why so: the volume really fills up, and the tables are a 64th of their usual size. The writes follow the backup's
# progress and not the clock, so the speed of the machine does not matter.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use List::Util qw(sum0);
use Kvd::Idle;
use Kvd::Mix;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Test;
use Kvd::Volume;

use constant { MB => 1 << 20, ROOM => (128 - 36) << 20, OVERWRITTEN => 0.25 };

Kvd::Volume->or_skip;
srand 1;

my $node = Kvd::Test->new('main');
my $volume = Kvd::Volume->new($node->dir, 128);
$node->init(table_size => '1MB', memtable_flush_size => '1MB', disk_reserve => '36MB', wal_segment_size => '1MB',
	compression => 'none', wal_keep => 0, history_retention => 0, snapshot_retention => 0)->start;
my $redis = Kvd::Redis->new($node->port);
my $mix = Kvd::Mix->new('4kB', 0.75 * ROOM, patience => scaled_timeout(60));
$mix->load($redis) && $mix->overwrite($redis, 0.5) or die "writes are refused\n";

sub metric { return $node->client->stats($_[0])->{ $_[0] } }
sub snapshots { return scalar(() = glob $node->dir . '/snapshots/*') }
sub read_list { return $_[0]->call($NODE_CMD{SNAPSHOT_READ}, pack 'Q<Q<VV', 0, 0, 8, 0)->{status} }

sub open_snapshot
{
	my $client = $node->client;
	my $cluster_id = substr $client->call($CMD{HELLO}, hello_payload())->{payload}, 32, 16;
	$client->call($NODE_CMD{SNAPSHOT_OPEN}, $cluster_id . pack 'Q<C', 0, 1)->{status} eq 'OK' or die "no snapshot\n";
	return $client;
}

subtest 'a backup beside more overwrites than the disk has room for' => sub {
	my ($folder, $logged, $refused, $written) = (test_dir() . '/backups', $node->log_size, $mix->refused, 0);
	my $copied = sub { sum0(map { -s || 0 } glob "$folder/files/*") / $mix->live };
	my $pid = start_command({ out => "$folder.out", err => "$folder.err" }, kvd_bin('kvctl'), '-p', $node->port,
		'backup', $folder, qw(--rate 40MB));
	my $code;
	until (defined($code = Kvd::Test::wait_for($pid, 0.02))) {
		next if (my $due = OVERWRITTEN * $copied->() - $written) < 0.005;
		kill 'STOP', $pid;
		$mix->overwrite($redis, $due) or die "writes are refused\n";
		$written += $due;
		kill 'CONT', $pid;
	}
	is($code, 0, 'the backup succeeds') or diag slurp("$folder.err"), $node->log($logged);
	is($mix->refused, $refused, '... and no write is refused');
	is($node->kvctl('backup', $folder, '--verify')->{code}, 0, '... and it is whole');
	is($mix->count_wrong($redis, 1000), 0, '... and so is the data');
};

$volume->resize(150); # Another program can now take space, but too little is free to collect beside a backup.

sub gives_way
{
	my ($leave_garbage) = @_;
	is($node->kvctl(qw(checkpoint --compact))->{code}, 0, 'a compaction');
	# The space of the replaced files returns only when their readers have closed them, a moment after the answer.
	poll_until(sub { ($volume->size_and_free)[1] > 65 * MB }, 60, 'the replaced files to go');
	poll_until(sub { !metric('space.full') && !metric('space.tight') }, 60, 'the node to notice the free space');
	my ($client, $live) = (open_snapshot(), metric('values.live_bytes'));
	$leave_garbage->();
	poll_until(sub { $node->kvctl(qw(checkpoint --compact)); metric('values.live_bytes') < $live - 3 * MB }, 60,
		'the old values to leave the tables');
	my $logged = $node->log_size;
	# The node frees its spare log files when space is tight, so the other program takes space again and again.
	poll_until(sub { $volume->leave_free(40 * MB); metric('space.tight') }, 60, 'space to be tight');
	is(read_list($client), 'OK', 'on a tight disk, the backup continues');
	my $is_given_up = sub { read_list($client) eq 'NOT_FOUND' or $volume->leave_free(36.25 * MB) };
	ok(poll_until($is_given_up, 60, 'the backup to be given up'), 'then it gives way');
	unlike($node->log($logged), qr/writes are refused/, '... before a write is refused');
	$volume->release;
	return;
}

subtest 'a backup that keeps dead values on a disk that is nearly full' => \&gives_way,
	sub { is($node->kvctl(qw(del --yes --range), $mix->forget(0.1))->{code}, 0, 'a tenth of the keys is deleted') };

$redis->call(SET => "large:$_", Kvd::Mix::value($_, 0, 20_000)) for 1 .. 200;
subtest 'a backup that keeps deleted files there' => \&gives_way,
	sub { is($redis->call(DEL => map {"large:$_"} 1 .. 200), 200, 'the values of whole files are deleted') };

subtest 'a backup of a node that refuses writes' => sub {
	is($node->kvctl(qw(checkpoint --compact))->{code}, 0, 'a compaction');
	$volume->leave_free(2 * MB);
	poll_until(sub { metric('space.full') }, 60, 'writes to be refused');
	wait_idle($node, only => 'compaction');
	my ($client, $killed) = (open_snapshot(), open_snapshot());
	kill 'KILL', $node->backend_of($killed);
	poll_until(sub { snapshots() < 2 }, 60, 'a sweep');
	is(read_list($client), 'OK', 'a backup that keeps no space outlasts a sweep');
	is($node->kvctl('backup', test_dir() . '/of-full')->{code}, 0, '... and one is made');
};
$node->stop;
done_testing;
