#!/usr/bin/perl
#
# large_pages.t - huge_pages = try, on, off: what STATS says is what the kernel says, and no refusal stops a node.
#
# Why so: nobody sees the size of pages but by the speed, which no test can judge. So the figure has to be true.
#
use strict;
use warnings;
use POSIX ();
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;

plan skip_all => 'the kernel says nothing of its pages' if !-r '/proc/self/smaps';

# Bytes of shared memory that a process has in large pages.
sub large_of
{
	my ($pid) = @_;
	my $kb = 0;
	$kb += $_ for slurp("/proc/$pid/smaps") =~ /^(?:ShmemPmdMapped|Shared_Hugetlb|Private_Hugetlb): +(\d+) kB$/mg;
	return $kb * 1024;
}

sub stat_of { return $_[0]->client->stats->{"memory.$_[1]"} }

my $node = Kvd::Test->new('main')->init(log_level => 'info');
my $r = $node->start(fails => 1, args => [ '-c', 'huge_pages=maybe' ]);
is($r->{code}, 1, 'huge_pages = maybe is refused');

# off
$node->start(args => [ '-c', 'huge_pages=off' ]);
is(stat_of($node, 'large'), 0, 'off: none is large');
is(large_of($node->pid), 0, '... and the kernel agrees');
like($node->log, qr/MB of shared memory \(.*\), 0 MB of it in large pages$/m, '... and so does the log');
is($node->stop, 0, 'stop');

# The kernel refuses: PR_SET_THP_DISABLE is inherited.
my %prctl = (x86_64 => 157, aarch64 => 167);
my $machine = (POSIX::uname())[4];
SKIP: {
	my $call = $prctl{$machine};
	skip "no number of prctl() for $machine", 5 if !$call;
	skip 'reserved pages are there', 5 if slurp('/proc/meminfo') !~ /^HugePages_Total: +0$/m;
	my @under = ($^X, '-e', "syscall($call, 41, 1, 0, 0, 0) == 0 or die; exec \@ARGV");
	$node->start(under => \@under);
	is(stat_of($node, 'large'), 0, 'try, and the kernel refuses: it starts with small pages');
	is($node->client->put('k', 'v')->{status}, 'OK', '... and works');
	is($node->stop, 0, 'stop');
	$r = $node->start(fails => 1, under => \@under, args => [ '-c', 'huge_pages=on' ]);
	is($r->{code}, 1, 'on, and the kernel refuses: no start');
	like($r->{out}, qr/huge_pages is on, but .* 0 of \d+ MB .*vm\.nr_hugepages.*huge_pages = try/, '... and why');
}

# on: all or nothing, which is the kernel's choice.
SKIP: {
	$node->start(no_wait => 1, args => [ '-c', 'huge_pages=on' ]);
	my $begun = eval { $node->wait_ready; 1 };
	if (!$begun) {
		like($node->log, qr/huge_pages is on, but the system gives .* \d+ of \d+ MB/, 'on: refused in words');
		skip 'this kernel has not enough large pages', 7;
	}
	is(stat_of($node, 'large'), stat_of($node, 'mapped'), 'on: all of it is large');
	is(large_of($node->pid), stat_of($node, 'mapped'), '... and the kernel agrees');
	my $mb = stat_of($node, 'mapped') >> 20;
	like($node->log, qr/MB of shared memory \(.*\), $mb MB of it in large pages$/m, '... and so does the log');
	is($node->stop, 0, 'stop');

	# try: what the node takes becomes large while it works.
	$node->start;
	is($node->client->put('k', 'w' x (1 << 20))->{status}, 'OK', 'try: a write');
	my $large;
	poll_until(sub {
		$large = stat_of($node, 'large');
		return $large == stat_of($node, 'taken') && $large == large_of($node->children->{compactor}[0]);
	}, 120, 'all pages that are taken to be large, as the kernel says of the worker that has touched them');
	cmp_ok($large, '<', stat_of($node, 'mapped'), '... all that is taken is large in the end, and not all is taken');
	cmp_ok(large_of($node->pid), '<=', stat_of($node, 'large'), '... the kernel gives the first process no more');
	is($node->stop, 0, 'stop');
}
done_testing;
