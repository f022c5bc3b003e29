package Kvd::Container;

=head1 NAME

Kvd::Container - a limit on the memory of a node: a control group where one can be made, or else a simulation

=head1 SYNOPSIS

  my $container = Kvd::Container->new(256);            # megabytes
  $node->start(under => [ $container->under ]);
  $container->sample($node) while ...;
  cmp_ok($container->peak_mb, '<', 256);

=head1 DESCRIPTION

In a real control group, of version 1 or 2, the system ends a process when the memory runs out. C<is_real> tells whether
this is one. C<sample> adds up what the system could not drop: the private memory of the node's processes, their page
tables, and their shared memory. C<peak_mb> is the largest sum so far.

=cut

use strict;
use warnings;
use List::Util qw(max);

my @made;

sub read_file { my ($path) = @_; open my $in, '<', $path or return ''; local $/; return <$in> // '' }

sub make_group
{
	my ($bytes) = @_;
	my $is_v1 = -d '/sys/fs/cgroup/memory';
	my $dir = '/sys/fs/cgroup' . ($is_v1 ? '/memory' : '') . "/kvd-test-$$-" . @made;
	mkdir $dir or return;
	push @made, [ $$, $dir ];
	open my $limit, '>', "$dir/" . ($is_v1 ? 'memory.limit_in_bytes' : 'memory.max') or return;
	print $limit $bytes;
	close $limit or return;
	return system('sh', '-c', 'echo $$ 2>/dev/null >"$0/cgroup.procs"', $dir) == 0 ? $dir : undef;
}

END { local $?; rmdir $_->[1] for grep { $_->[0] == $$ } @made }

sub new
{
	my ($class, $mb) = @_;
	return bless { mb => $mb, dir => scalar make_group($mb << 20), peak => 0 }, $class;
}

sub is_real { my ($self) = @_; return defined $self->{dir} }

# The words that start a program within the limit.
sub under
{
	my ($self) = @_;
	return ('env', 'KVD_TEST_MEMORY=' . ($self->{mb} << 20)) if !$self->is_real;
	return ('sh', '-c', 'echo $$ >"$0/cgroup.procs" && exec "$@"', $self->{dir});
}

sub sample
{
	my ($self, $node) = @_;
	my ($private, $shared, $inherited) = (0, 0);
	for my $pid ($node->pid, split ' ', read_file('/proc/' . $node->pid . '/task/' . $node->pid . '/children')) {
		my %kb = read_file("/proc/$pid/status") =~ /^(RssAnon|RssShmem|VmPTE):\s*(\d+)/mg or next;
		# A child still shares most of the postmaster's private pages, which the system charges once.
		$private += max($kb{RssAnon} - ($inherited // 0), 0) + $kb{VmPTE};
		$inherited //= $kb{RssAnon};
		$shared = max($shared, $kb{RssShmem});
	}
	$self->{shared} = max($self->{shared} // 0, $shared);
	$self->{peak} = max($self->{peak}, $private + $self->{shared});
	return;
}

sub peak_mb { my ($self) = @_; return int($self->{peak} / 1024) }

1;
