#!/usr/bin/perl
#
# give_back.t - a node's memory follows its data and its load, and no write is lost to a page that is given back.
#
# Why so: the nodes here look for such memory as often as they can, also while the suite writes. The kernel is asked
# what they have, too.
#
use strict;
use warnings;
use List::Util qw(sum0);
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::StopPoint;
use Kvd::Cluster;
use Kvd::Redis;
use Kvd::Test;

use constant { MB => 1 << 20, KEYS => 1000 };

plan skip_all => 'the kernel says nothing of its pages' if !-r '/proc/self/smaps_rollup';
plan skip_all => 'reserved large pages are all taken at the start'
	if slurp('/proc/meminfo') =~ /^HugePages_Total: +[1-9]/m;

$ENV{KVD_TEST_RELEASE_MS} = 20;
# Without history the files stay small, so a memtable is flushed from 8 MB on.
my %settings = (block_cache_size => '128MB', stuck_timeout => '10min', history_max_size => '1MB',
	snapshot_retention => 0);

sub figure { my ($node, $name) = @_; return $node->client->stats->{$name} }
sub value { return sprintf '%-1000s', "@_" }

# Each round overwrites 1 MB of data.
sub overwrite
{
	my ($node, $prefix, @rounds) = @_;
	my $redis = Kvd::Redis->new($node->port);
	for my $round (@rounds) {
		my $answer = $redis->call('MSET', map { ("$prefix$_", value($_, $round)) } 1 .. KEYS);
		$answer eq 'OK' or die "MSET: $answer\n";
	}
	return;
}

sub wrong_values
{
	my ($node, $prefix, $round) = @_;
	my $values = Kvd::Redis->new($node->port)->call('MGET', map {"$prefix$_"} 1 .. KEYS);
	return scalar grep { ($values->[ $_ - 1 ] // '') ne value($_, $round) } 1 .. KEYS;
}

sub shared_bytes
{
	my ($node) = @_;
	my @texts = map { eval { slurp("/proc/$_/smaps_rollup") } // '' } $node->pid, map {@$_} values %{ $node->children };
	return 1024 * sum0(map {/^Pss_Shmem:\s+(\d+) kB$/m} @texts);
}

sub falls_to
{
	my ($node, $most, $what) = @_;
	my ($taken, $shared);
	ok(eval {
		poll_until(sub {
			($taken, $shared) = (figure($node, 'memory.taken'), shared_bytes($node));
			return $taken <= $most && $shared <= $most;
		}, 60);
	}, $what) or diag "memory.taken is $taken, and the kernel counts $shared";
	return;
}

sub set { my ($node, @setting) = @_; return $node->kvctl('config', 'set', @setting)->{code} == 0 || die "@setting\n" }

# ---- the switch, and a node alone

my $node = Kvd::Test->new('alone')->init(%settings, release_memory => 'off')->start;
my $small = 76 * MB;
overwrite($node, 'k', 1 .. 90);
poll_until(sub { figure($node, 'memory.taken') > 140 * MB }, 60, 'the ring and the memtables to be taken');
is(figure($node, 'memory.given_back'), 0, 'with release_memory = off, a node keeps what it has taken');
set($node, release_memory => 'on');
falls_to($node, $small, 'with it, 1 MB of data take little again');
cmp_ok(figure($node, 'memory.given_back'), '>', 64 * MB, '... which is counted');
poll_until(sub { figure($node, 'memtable.active_bytes') < 14 * MB }, 60, 'the flush of a memtable of old versions');
is(wrong_values($node, 'k', 90), 0, '... and all data is there');

# ---- a record that reaches into pages while they are given back

my $point = Kvd::StopPoint->new(give_ring => $node->children->{compactor}[0]);
my $round = 90;
poll_until(sub { overwrite($node, 'k', ++$round) if !$point->is_held; $point->is_held }, 60, 'the ring to be given');
my $large = 'abcdefg' x (2 * MB);
my $before = $node->client->stats;
my $writer = Kvd::Redis->new($node->port);
$writer->send_bytes(Kvd::Redis::encoded('SET', 'large', $large));
poll_until(sub { figure($node, 'log.bytes') > $before->{'log.bytes'} + length $large }, 60, 'the place in the log');
is(wrong_values($node, 'k', $round), 0, 'reads go on while pages of the ring are given back');
cmp_ok(figure($node, 'log.inserted'), '<', $before->{'log.inserted'} + MB, '... but a record that needs them waits');
$point->release;
is($writer->answer, "+OK\r\n", '... until that is done');
overwrite($node, 'k', $round + 1 .. 170);
$node->kill9('postmaster');
$node->start;
ok(Kvd::Redis->new($node->port)->call('GET', 'large') eq $large, 'after a crash, the log has that record');
is(wrong_values($node, 'k', 170), 0, '... and the writes that went round the ring meanwhile');
is($node->stop, 0, 'stop');

# ---- live data stays in memory; blocks of files that are gone do not

$node = Kvd::Test->new('live')->init(%settings)->start;
overwrite($node, "p$_:", 1) for 1 .. 20;
poll_until(sub { figure($node, 'memory.taken') <= $small + 20 * MB }, 60, 'the ring to be given back');
poll_until(sub { figure($node, 'memory.given_back') > 0 }, 60, 'a look');
is(figure($node, 'memtable.freezes'), 0, 'a memtable of live data is not flushed');
is($node->kvctl('checkpoint')->{code}, 0, 'a checkpoint');
is(sum0(map { wrong_values($node, "p$_:", 1) } 1 .. 20), 0, '... and reads from the table');
overwrite($node, "p$_:", 2) for 1 .. 20;
cmp_ok(figure($node, 'cache.frames_used'), '>', 4000, '... whose blocks stay in the cache');
is($node->kvctl('checkpoint', '--compact')->{code}, 0, 'a compaction replaces the table');
poll_until(sub { figure($node, 'cache.frames_used') < 1000 }, 60, 'the cache to be emptied');
falls_to($node, $small, '... and the cache gives its memory back');
is(sum0(map { wrong_values($node, "p$_:", 2) } 1 .. 20), 0, '... and works afterwards');
is($node->stop, 0, 'stop');

# ---- each way in which data dies

my %fields = map { ("f$_" => value($_)) } 1 .. KEYS;
for (
	[ 'FLUSHALL', sub { [ 'MSET', map { ("$_[0]$_" => $fields{$_}) } keys %fields ] }, ['FLUSHALL'] ],
	[ 'DEL of a hash', sub { [ 'HSET', 'h', map { ("$_[0]$_" => $fields{$_}) } keys %fields ] }, [qw(DEL h)] ],
	[ 'expiry', sub { map { [ 'SET', "$_[0]$_", $fields{$_}, qw(EX 3) ] } keys %fields }, ['PING'] ])
{
	my ($death, $writes, $last) = @$_;
	$node = Kvd::Test->new($death =~ s/ .*//r)->init(%settings)->start;
	my $redis = Kvd::Redis->new($node->port);
	$redis->ask($writes->("r$_:")) for 1 .. 12;
	$redis->ask($last);
	ok(eval { poll_until(sub { figure($node, 'memtable.freezes') > 0 }, 60) }, "a memtable is flushed after $death");
	is($node->stop, 0, 'stop');
}

# ---- a cluster

my $cluster = Kvd::Cluster->new(nodes => 3, proxy => 0, settings => \%settings)->start;
my $leader = $cluster->wait_leader;
overwrite($leader, 'k', 1 .. 80);
falls_to($_, $small, 'a node of a cluster gives memory back: ' . $_->name) for $cluster->nodes;
my ($away) = $cluster->followers;
$cluster->stop_node($away);
overwrite($leader, 'k', 81 .. 138);
poll_until(sub { figure($leader, 'memtable.active_bytes') < 14 * MB && !figure($leader, 'memtable.frozen') }, 60);
ok(eval { poll_until(sub { figure($leader, 'memory.taken') > $small }, 60) }, 'a leader keeps what a follower lacks');
$cluster->start_node($away);
$cluster->wait_same;
falls_to($leader, $small, '... until the follower has it');
done_testing;
