#!/usr/bin/perl
#
# small_node.t - an empty node with default settings takes at most 64 MB, also after a crash, and grows with its use.
#
# Why so: people compare the first figure that they see with that of other servers. The kernel is asked, not the node.
#
use strict;
use warnings;
use List::Util qw(max sum0);
use POSIX ();
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Redis;

use constant { MB => 1 << 20, LARGE_PAGE => 2 << 20 };

plan skip_all => 'the kernel says nothing of its pages' if !-r '/proc/self/pagemap' || !-r '/proc/self/smaps_rollup';
plan skip_all => 'sanitizers take memory of their own'  if ($ENV{KVD_BUILD} || '') =~ /address|thread/;
plan skip_all => 'reserved large pages are all taken at the start'
	if slurp('/proc/meminfo') =~ /^HugePages_Total: +[1-9]/m;
plan skip_all => 'other sizes of pages' if POSIX::sysconf(POSIX::_SC_PAGESIZE()) != 4096;

%Kvd::Test::SMALL = (port => 0);
my $node;

sub figure { return $node->client->stats('memory.')->{"memory.$_[0]"} }
sub pids   { return $node->pid, map {@$_} values %{ $node->children } }

# The pages of the shared memory that a process has mapped, as a string with one byte 0x80 at the place of each.
sub present
{
	my ($pid, $mapped) = @_;
	for ((eval { slurp("/proc/$pid/maps") } // '') =~ /^(\w+-\w+) rw-s /mg) {
		no warnings 'portable';
		my ($from, $to) = map {hex} split /-/;
		next if $to - $from != $mapped;
		open my $in, '<:raw', "/proc/$pid/pagemap" or last;
		sysseek $in, $from / 4096 * 8, 0 or last;
		sysread $in, my $words, $mapped / 4096 * 8 or last;
		return $words & pack('Q', 1 << 63) x (length($words) / 8);
	}
	return '';
}

# Shared pages that any process has; and their private memory with their page tables.
sub measure
{
	my ($mapped, $pages, $own) = (figure('mapped'), '', 0);
	for my $pid (pids()) {
		my $text = eval { slurp("/proc/$pid/smaps_rollup") . slurp("/proc/$pid/status") } // next;
		$pages |= present($pid, $mapped);
		$own += 1024 * sum0($text =~ /^(?:Pss_Anon|VmPTE):\s+(\d+) kB$/mg);
	}
	return (($pages =~ tr/\x80//) * 4096, $own);
}

# Until the compaction worker, which looks five times a second, takes no more.
sub settle
{
	my ($taken, $since) = (-1, 0);
	poll_until(sub {
		my $now = figure('taken');
		($taken, $since) = ($now, Kvd::Test::now()) if $now != $taken;
		return Kvd::Test::now() > $since + 0.5 && (measure())[0] <= $taken + LARGE_PAGE;
	}, 60, 'memory.taken to stay, and to cover what the processes have');
	return $taken;
}

sub is_small
{
	my ($when) = @_;
	my $taken = settle();
	my ($shared, $own) = measure();
	note sprintf '%s: %.1f MB shared (it says %d), %.1f MB private', $when, $shared / MB, $taken / MB, $own / MB;
	cmp_ok(max($shared, $taken) + $own, '<=', 64 * MB, "$when: at most 64 MB");
	cmp_ok($shared, '>', 8 * MB, '... and the measure sees the shared memory');
	return $taken;
}

for my $pages (qw(try off)) {
	$node = Kvd::Test->new($pages)->init(huge_pages => $pages)->start;
	is_small("huge_pages = $pages");
	is($node->client->put('k', 'v')->{status}, 'OK', 'a first write');
	$node->kill9('walwriter');
	$node->wait_restart(1);
	is_small('after the crash of a worker');
	$node->kill9('postmaster');
	$node->start;
	my $empty = is_small('after the crash of the postmaster');

	# Each of these goes through the log's ring and into a memtable.
	my $redis = Kvd::Redis->new($node->port);
	is(scalar(grep { $redis->call('SET', "key$_", 'x' x (MB / 4)) eq 'OK' } 1 .. 32), 32, '8 MB are written');
	poll_until(sub { figure('taken') >= $empty + 28 * MB }, 60, 'the node to grow');
	settle();
	my ($shared) = measure();
	cmp_ok($shared, '>=', $empty + 24 * MB, '... and pages are ready well ahead of the writers');
	cmp_ok($shared, '<=', $empty + 48 * MB, '... but not all');
	is($node->stop, 0, 'stop');
}
done_testing;
