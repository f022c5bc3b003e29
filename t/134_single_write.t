#!/usr/bin/perl
#
# 134_single_write.t - one write does not make the compaction worker read from each table.
#
# Why so: the search for deleted keys reads indexes only where tables of several levels overlap, so the keys come in
# random order. The suite counts lookups in the block cache, because a cache that has the indexes would hide the reads.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use List::Util qw(sum);
use Time::HiRes qw(sleep);
use Kvd::Mix;
use Kvd::Redis;
use Kvd::Test;

$ENV{KVD_TEST_NO_SAMPLES} = 1; # This suite counts reads.

# The worker looks for deleted keys at most every two seconds, and naps for one.
use constant { LOOK_S => 3.2, TABLES => 200 };

srand 1;
my $node = Kvd::Test->new('main')->init(table_size => '1MB', memtable_flush_size => '1MB', blob_threshold => 0,
	history_retention => 0, snapshot_retention => 0)->start;
my ($redis, $c) = (Kvd::Redis->new($node->port), $node->client);
Kvd::Mix->new('4kB', TABLES << 20)->load($redis) or die "writes are refused\n";

# The blocks that the node asks for until its next look is over, and whether it has compacted meanwhile.
sub lookups_after
{
	my ($work) = @_;
	my $before = $c->stats;
	$work->();
	sleep LOOK_S;
	my $after = $c->stats;
	return (sum(map { $after->{$_} - $before->{$_} } qw(cache.hits cache.misses)),
		$after->{'compaction.count'} != $before->{'compaction.count'} || $after->{'compaction.running_total'});
}

# The first quiet period may have the look after the load. An idle node still reads the system's keys now and then.
my ($quiet, $idle) = (0);
poll_until(sub { ($idle, my $is_busy) = lookups_after(sub { }); ($quiet = $is_busy ? 0 : $quiet + 1) == 2 }, 120,
	'the node to be idle');
my ($lookups) = lookups_after(sub { $redis->call(qw(SET one 1)) });

# Other workers look into each table of level 0 after a write, which does not grow with the data.
cmp_ok($lookups - $idle, '<', TABLES * 0.75, 'a SET makes the node ask for fewer blocks than it has tables');
note "$lookups blocks, and $idle without the SET";
$node->stop;

done_testing;
