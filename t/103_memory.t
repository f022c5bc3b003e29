#!/usr/bin/perl
#
# 103_memory.t - more memory than there is: refused at start, in words, at the byte; never a SIGBUS later.
#
# Why so: shared memory is promised before it exists. A server that finds out later dies in the middle of its work, or
# another process does. The machine's memory is what KVD_TEST_MEMORY says.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib $FindBin::Bin;
use File::Path qw(make_path);
use Kvd::Test;

my $node = Kvd::Test->new('main')->init(max_connections => 1024)->start; # all by name, so that nothing shrinks
my $s = $node->client->stats;
my $mapped = $s->{'memory.mapped'};
my $parts = 0;
$parts += $s->{"memory.$_"} for qw(wal_buffers memtables block_cache metadata);
cmp_ok($mapped, '>', $parts, 'all of it is more than its parts');
cmp_ok($mapped - $parts, '<', 32 << 20, '... by what processes need');
cmp_ok($s->{'memory.limit'}, '>=', $mapped, '... and the machine has it');
my $r = $node->kvctl('config', 'set', 'block_cache_size', '1024GB');
is($r->{code}, 4, 'a setting with which it would not start is refused');
like($r->{err}, qr/block_cache_size = 1024GB: .* can get only \d+ MB, so it would not start again/,
	'... with the reason');
is($node->kvctl('config', 'set', 'block_cache_size', '2MB')->{code}, 0, 'a smaller one is taken');
is($node->stop, 0, 'stop');
spew($node->dir . '/kvd.auto.conf', "block_cache_size = 1024GB\n"); # as from a larger machine
$r = $node->start(fails => 1);
like($r->{out}, qr/auto\.conf has block_cache_size in line 1: start with -c block_cache_size=VALUE, then/,
	'one that got there is found, and the way out told');
unlink $node->dir . '/kvd.auto.conf' or die $!;

# Seven eighths of the machine's memory, which is asked for in steps of 8 bytes.
my $needed = int(($mapped + 6) / 7) * 8;
for my $more (-8, 0, 8) {
	local $ENV{KVD_TEST_MEMORY} = $needed + $more;
	if ($more < 0) {
		my $r = $node->start(fails => 1);
		is($r->{code}, 1, 'one byte too many is refused');
		my $mb = $mapped >> 20;
		like($r->{out}, qr/ask for $mb MB of shared memory \(wal_buffers 66, memtable_count x memtable_size 64, /,
			'... with the sum');
		like($r->{out}, qr/this machine gives at most \d+ MB: lower memtable_size, .*wal_buffers/,
			'... the bound, what to do');
		next;
	}
	$node->start;
	is($node->client->put('k', 'v')->{status}, 'OK', "memory for it and $more bytes: it starts");
	is($node->stop, 0, 'stop');
}

# Control groups: each bounds all below it.
my $groups = test_dir() . '/groups';
my $tight = $needed - 8;

# The limits of some groups, by file; the group that kvd is in. All others have none.
sub in_group
{
	my ($own, %limits) = @_;
	make_path("$groups$_") for qw(/memory/a/c /a/b /a/c);
	spew("$groups/$_", "max\n") for map { ("$_/memory.max", "$_/memory.high") } '.', qw(a a/b a/c);
	spew("$groups/$_/memory.limit_in_bytes", "9223372036854771712\n") for qw(memory memory/a); # "none" in version 1
	spew("$groups/$_", "$limits{$_}\n") for keys %limits;
	spew("$groups/self", "12:memory:/a/c\n0::$own\n");
	return;
}

$ENV{KVD_TEST_CGROUPS} = $groups;
for my $case (
	[ 'its own', '/a/b', 'a/b/memory.max' ], [ 'the one above it', '/a/b', 'a/memory.max' ],
	[ 'MemoryHigh of systemd', '/a/b', 'a/b/memory.high' ],
	[ "a container's", '/', 'memory.max' ], [ 'a container, of version 1', '/', 'memory/memory.limit_in_bytes' ],
	[ 'the one above it, of version 1', '/', 'memory/a/memory.limit_in_bytes' ])
{
	my ($what, $own, $file) = @$case;
	in_group($own, $file => $tight);
	my $r = $node->start(fails => 1);
	is($r->{code}, 1, "control group, $what: one byte too many is refused");
	like($r->{out}, qr/but this control group gives at most \d+ MB: lower/, '... and named');
}
in_group('/a/b', 'a/b/memory.max' => $needed, 'a/c/memory.max' => 4096);
$node->start;
cmp_ok($node->client->stats->{'memory.limit'}, '==', $needed / 8 * 7, 'its own is enough: it starts');
is($node->stop, 0, 'stop');
delete $ENV{KVD_TEST_CGROUPS};

SKIP: {
	my @small = ('unshare', '-rm', 'sh', '-c', 'mount -t tmpfs -o size=1m none /dev/shm && exec "$@"', 'sh');
	skip 'no name space with a /dev/shm of its own', 2
		if system('unshare -rm mount -t tmpfs none /dev/shm 2>/dev/null') != 0;
	$node->start(under => \@small);
	is($node->client->put('k', 'v')->{status}, 'OK', '1 MB of /dev/shm: no bound');
	is($node->stop, 0, 'stop');
}
SKIP: {
	skip 'sanitizers take address space of their own', 2 if ($ENV{KVD_BUILD} || '') =~ /address|thread/;
	my $r = run_command('sh', '-c', 'ulimit -v 102400; exec "$@"', 'sh', kvd_bin('kvd'), '-D', $node->dir);
	is($r->{code}, 1, 'a limit on address space');
	like($r->{err}, qr/ulimit -v\) gives at most 100 MB/, '... is named');
}
done_testing;
