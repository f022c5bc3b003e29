package Kvd::Volume;

=head1 NAME

Kvd::Volume - a small file system in memory, which really fills up

=head1 SYNOPSIS

  Kvd::Volume->or_skip;                          # first: it runs the suite again, with mounts of its own
  my $volume = Kvd::Volume->new($node->dir, 64); # megabytes
  $volume->leave_free(2_000_000);                # another program takes the rest
  $volume->release;                              # ... and gives it back
  $volume->resize(128);

=head1 DESCRIPTION

C<used> is the part of the volume that is in use, from 0 to 1. The mounts end with the suite, or at C<unmount>.

=cut

use strict;
use warnings;
use Test::More ();

my @volumes;

sub or_skip
{
	return if $ENV{KVD_HAS_OWN_MOUNTS}++;
	Test::More::plan(skip_all => 'no namespace with a mount of its own')
		if system('unshare -rm sh -c "mount -t tmpfs none /mnt" >/dev/null 2>&1') != 0;
	exec 'unshare', '-rm', $^X, $0 or die "unshare: $!\n";
}

sub new
{
	my ($class, $path, $mb) = @_;
	mkdir $path;
	system(qw(mount -t tmpfs -o mode=700 -o), "size=${mb}m", 'none', $path) == 0 or die "mount: $?\n";
	push @volumes, bless { path => $path, owner => $$ }, $class;
	return $volumes[-1];
}

sub resize
{
	my ($self, $mb) = @_;
	system(qw(mount --options-mode ignore -o), "remount,size=${mb}m", $self->{path}) == 0 or die "mount: $?\n";
	return;
}

sub size_and_free
{
	my ($self) = @_;
	my ($block, @counts) = split ' ', `stat -f -c '%S %b %a' '$self->{path}'`;
	return map { $_ * $block } @counts;
}

sub used
{
	my ($self) = @_;
	my ($all, $free) = $self->size_and_free;
	return 1 - $free / $all;
}

# The file takes no more than it keeps. A server that saw less space for a moment would act on that.
sub leave_free
{
	my ($self, $bytes) = @_;
	my $file = "$self->{path}/other";
	if ($bytes == 0) {
		system "cat /dev/zero >>'$file' 2>/dev/null";
		return;
	}
	while ((my $excess = ($self->size_and_free)[1] - $bytes) > 0) {
		system "head -c $excess /dev/zero >>'$file' 2>/dev/null";
		-s $file or die "cannot write $file\n";
	}
	my $lacking = $bytes - ($self->size_and_free)[1];
	truncate $file, (-s $file) - $lacking or die "truncate: $!\n" if $lacking > 0;
	return;
}

sub release { my ($self) = @_; unlink "$self->{path}/other"; return }

sub unmount
{
	my ($self) = @_;
	system qw(umount --lazy), delete $self->{path} if $self->{path} && $self->{owner} == $$;
	return;
}

END { local $?; $_->unmount for @volumes }

1;
