package Kvd::Disk;

=head1 NAME

Kvd::Disk - a model of a slow disk under a node's tables, which counts reads, bytes, waits and syncs

=head1 SYNOPSIS

  Kvd::Disk->or_skip;
  my $disk = Kvd::Disk->new(read_us => 1000);
  $node->{disk} = $disk;                              # from its next start on, also in a cluster
  $node->start;
  $disk->forget;                                      # empties the page cache, but not kvd's block cache
  my $cost = $disk->cost(sub { ... });                # { reads, bytes, waits, syncs }

=head1 DESCRIPTION

F<src/test/preload/slow_disk.c> describes the model. C<new> and C<set> take these settings, also while the node runs:

  read_us, sync_us   the time of a read and of a sync (0)
  depth              how many reads the device serves at a time (32)
  cache_bytes        the size of the page cache (1 GB); a small one makes little data behave like much
  no_nowait          1: the file system does not know RWF_NOWAIT
  no_syncs           1: syncs do nothing, for a suite that needs thousands of flushes

C<counters> are the totals so far. Reads that overlap count as one wait, whatever C<read_us> is, so a suite needs no
delay to see them. C<under> is the start of a command that runs on this disk.

=cut

use strict;
use warnings;
use Test::More ();
use Kvd::Preload;
use Kvd::Test;

my @SETTINGS = qw(read_us sync_us depth cache_bytes no_nowait no_syncs forgotten);
my @COUNTERS = qw(reads bytes waits syncs);
my (@preload, $disks);

sub or_skip
{
	Test::More::plan(skip_all => 'the model of a disk needs Linux') if $^O ne 'linux';
	return;
}

sub new
{
	my ($class, %settings) = @_;
	@preload = preload('slow_disk') if !@preload;
	my $self = bless { file => test_dir() . '/disk' . ++$disks }, $class;
	spew($self->{file}, pack 'Q*', (0) x (@SETTINGS + @COUNTERS));
	return $self->set(depth => 32, cache_bytes => 1 << 30, %settings);
}

sub under { my ($self) = @_; return (@preload, "KVD_TEST_DISK=$self->{file}") }

sub set
{
	my ($self, %settings) = @_;
	@$self{ keys %settings } = values %settings;
	open my $out, '+<:raw', $self->{file} or die "cannot open $self->{file}: $!\n";
	syswrite $out, pack 'Q*', map { $_ // 0 } @$self{@SETTINGS} or die "cannot write $self->{file}: $!\n";
	return $self;
}

sub counters
{
	my ($self) = @_;
	open my $in, '<:raw', $self->{file} or die "cannot open $self->{file}: $!\n";
	sysread $in, my $bytes, 8 * (@SETTINGS + @COUNTERS) or die "cannot read $self->{file}: $!\n";
	my %counters;
	@counters{@COUNTERS} = unpack 'Q*', substr $bytes, 8 * @SETTINGS;
	return \%counters;
}

sub forget { my ($self) = @_; return $self->set(forgotten => $self->counters->{bytes}) }

sub cost
{
	my ($self, $code) = @_;
	my $before = $self->counters;
	$code->();
	my $after = $self->counters;
	return { map { ($_ => $after->{$_} - $before->{$_}) } @COUNTERS };
}

1;
