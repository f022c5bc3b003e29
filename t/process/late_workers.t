#!/usr/bin/perl
#
# late_workers.t - on a nearly full disk, writers are slowed and not refused while a worker gets no CPU time.
#
# Why so: a stopped process, or work that is skipped, stands for an overloaded machine. The volume really fills up.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Mix;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::StopPoint;
use Kvd::Test;
use Kvd::Volume;

use constant { MB => 1 << 20, TIGHT => 10 << 20 };

Kvd::Volume->or_skip;

my ($node, $volume, $redis);

sub metric { return $node->client->stats($_[0])->{ $_[0] } }
sub write_mb { return Kvd::Mix->new('4kB', $_[0] * MB, patience => 0)->load($redis) }

sub start_node
{
	$node = Kvd::Test->new($_[0]);
	$volume = Kvd::Volume->new($node->dir, 128);
	$node->init(table_size => '1MB', memtable_flush_size => '1MB', disk_reserve => '36MB', wal_segment_size => '1MB',
		wal_keep => 0, history_retention => 0, snapshot_retention => 0, stuck_timeout => '10min')->start;
	$redis = Kvd::Redis->new($node->port);
	return;
}

# Lets another program take all but so many bytes beyond what the node needs, and waits until the node has seen that.
sub leave_spare
{
	my ($spare) = @_;
	poll_until(sub {
		my $wanted = metric('space.needed') + $spare;
		return 1 if abs(metric('space.free') - $wanted) < MB / 8;
		$volume->leave_free($wanted);
		return 0;
	}, 60, 'the node to see the free space');
	return;
}

sub is_slowed_for_space
{
	my $rate = metric('write.rate_limit');
	return ok($rate > 0 && $rate < TIGHT, $_[0]) || diag "the limit is $rate";
}

sub stop_node
{
	kill 'CONT', @_;
	$node->stop;
	$volume->unmount;
	return;
}

subtest 'the WAL writer, which checks the free space, is late' => sub {
	start_node('unchecked');
	leave_spare(TIGHT + 4 * MB);
	my $skipped = Kvd::StopPoint->new('space-check', 'any');
	ok(write_mb(5), 'writes take most of the spare space');
	is_slowed_for_space('... and the writers slow themselves');
	$skipped->release;
	stop_node();
};

subtest 'the compaction worker is late' => sub {
	start_node('unflushed');
	poll_until(sub { leave_spare(TIGHT / 2); metric('write.rate_limit') == 0 }, 60, 'the worker to find no work');
	my $held = Kvd::Shards::hold($node, 'compactor');
	leave_spare(3 * TIGHT);
	ok(write_mb(1.5), 'a memtable fills up');
	leave_spare(TIGHT / 2);
	poll_until(sub { metric('space.tight') }, 60, 'space to be tight');
	is_slowed_for_space('writers are slowed while its flush is due');
	leave_spare(-MB / 2);
	is($redis->call(qw(SET key value)), 'OK', '... and the space of its table does not count twice');
	leave_spare(-4 * MB);
	ok(poll_until(sub { metric('space.full') }, 60, 'writes to be refused'), '... but any more space is missed');
	stop_node($held);
};

done_testing;
