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

sub used
{
	my ($self) = @_;
	my ($all, $free) = split ' ', `stat -f -c '%b %a' '$self->{path}'`;
	return 1 - $free / $all;
}

sub leave_free
{
	my ($self, $bytes) = @_;
	my $file = "$self->{path}/other";
	system "cat /dev/zero >>'$file' 2>/dev/null";
	truncate $file, (-s $file) - $bytes or die "truncate: $!\n";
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
