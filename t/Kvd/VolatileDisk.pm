package Kvd::VolatileDisk;

=head1 NAME

Kvd::VolatileDisk - a disk for a guest, whose cache is lost in a power cut

=head1 SYNOPSIS

  my $disk = Kvd::VolatileDisk->start('first');
  my $guest = Kvd::Guest->start(drives => [ $disk->drive ]);
  $disk->cut;

=head1 DESCRIPTION

A process serves a file of the suite by the NBD protocol, and remembers what each write has replaced since the last
flush. After C<cut> it waits for the next flush. It then takes back all of those sectors, or a random half, and
fails each request until C<restore_power>. C<is_dead> tells whether that has happened.
No file system of the host is touched.

=cut

use strict;
use warnings;
use IO::Socket::INET;
use POSIX ();
use Socket qw(IPPROTO_TCP TCP_NODELAY);
use Kvd::Test;

use constant { BYTES => 3 << 30, SECTOR => 512, READ => 0, WRITE => 1, FLUSH => 3, EIO => 5 };

sub start
{
	my ($class, $name) = @_;
	my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 1) or die "cannot listen: $!\n";
	my $self = bless { path => test_dir() . "/$name.disk", port => $listener->sockport }, $class;
	my ($parent, $seed) = ($$, int rand 2**31);
	open $self->{file}, '+>', $self->{path} and truncate $self->{file}, BYTES or die "cannot make the disk: $!\n";
	return $self if fork // die "cannot fork: $!\n";
	Kvd::Test::die_with_parent($parent);
	srand $seed;
	eval { $self->serve(scalar $listener->accept); 1 } or print STDERR $@;
	POSIX::_exit(0);
}

sub drive { return "file=nbd://127.0.0.1:$_[0]{port},cache=writeback,werror=report,rerror=report" }
sub cut { return spew("$_[0]{path}.cut", '') }
sub is_dead { return -e "$_[0]{path}.dead" }
sub restore_power { return unlink "$_[0]{path}.cut", "$_[0]{path}.dead" }

sub read_at
{
	my ($self, $at, $len) = @_;
	sysseek $self->{file}, $at, 0;
	sysread($self->{file}, my $bytes, $len) == $len or die "cannot read the disk: $!\n";
	return $bytes;
}

sub write_at
{
	my ($self, $at, $bytes) = @_;
	sysseek $self->{file}, $at, 0;
	return syswrite($self->{file}, $bytes) == length $bytes || die "cannot write the disk: $!\n";
}

sub write_cached
{
	my ($self, $at, $bytes) = @_;
	my $old = $self->read_at($at, length $bytes);
	$self->{replaced}{ $at + $_ * SECTOR } //= substr $old, $_ * SECTOR, SECTOR for 0 .. length($old) / SECTOR - 1;
	return $self->write_at($at, $bytes);
}

sub flush
{
	my ($self) = @_;
	my $replaced = delete $self->{replaced} // {};
	return if !-e "$self->{path}.cut";
	my $share = rand() < 0.5 ? 1 : 0.5;
	$self->write_at($_, $replaced->{$_}) for grep { rand() < $share } sort keys %$replaced;
	return spew("$self->{path}.dead", '');
}

# The greeting is of the old style, which needs no negotiation. Its flags say that the disk takes flushes.
sub serve
{
	my ($self, $socket) = @_;
	setsockopt $socket, IPPROTO_TCP, TCP_NODELAY, 1;
	print {$socket} pack 'a8 H16 Q> N x124', 'NBDMAGIC', '0000420281861253', BYTES, 5;
	while (read $socket, my $head, 28) {
		my ($kind, $cookie, $at, $len) = unpack 'x6 n a8 Q> N', $head;
		my $bytes = '';
		read $socket, $bytes, $len if $kind == WRITE;
		$self->flush if $kind == FLUSH;
		my $error = $self->is_dead ? EIO : 0;
		$self->write_cached($at, $bytes) if $kind == WRITE && !$error;
		$bytes = $kind == READ && !$error ? $self->read_at($at, $len) : '';
		print {$socket} pack('N N a8', 0x67446698, $error, $cookie) . $bytes;
	}
	return;
}

1;
