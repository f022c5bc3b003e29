package Kvd::StopPoint;

=head1 NAME

Kvd::StopPoint - holds a process of the server at a named place

=head1 SYNOPSIS

  use Kvd::StopPoint;    # before any node starts

  my $point = Kvd::StopPoint->new(insert => $node->backend_of($client));
  my $id = $client->request($CMD{PUT}, put_payload('k', 'v'));
  $point->wait_held;
  ...                    # the write is not in the log yet
  $point->release;

=head1 DESCRIPTION

C<new(NAME, PID)> arms a point for one process, which stops the next time that it comes there. With the PID
C<any>, it is the first process that does. F<src/test/README.md>
lists the names. C<is_held> tells whether it has stopped, and C<wait_held> waits for that. C<release> lets it go on,
or disarms the point. C<advance> lets it go on until it comes to the same point again. C<pid> says who is held.

Open your connections before you hold a pool backend. A new one whose first bytes are late goes through the pool,
whatever its protocol, and would wait for the release.

=cut

use strict;
use warnings;
use Kvd::Test;

$ENV{KVD_TEST_STOP_POINTS} = test_dir();

sub new
{
	my ($class, $name, $pid) = @_;
	my $self = bless { what => "process $pid to stop at the point $name", path => test_dir() . "/$name.$pid" }, $class;
	spew($self->{path}, '');
	return $self;
}

sub is_held { my ($self) = @_; return -e "$self->{path}.held" }

sub wait_held
{
	my ($self) = @_;
	poll_until(sub { $self->is_held }, 60, $self->{what});
	return $self;
}

sub pid
{
	my ($self) = @_;
	poll_until(sub { -s "$self->{path}.held" }, 60, $self->{what});
	return slurp("$self->{path}.held") + 0;
}

# The server renames the first file to the second, so this order misses neither.
sub release
{
	my ($self) = @_;
	unlink $self->{path}, "$self->{path}.held";
	return;
}

sub advance
{
	my ($self) = @_;
	spew($self->{path}, '');
	unlink "$self->{path}.held" or die "nobody is held at $self->{path}: $!\n";
	return $self->wait_held;
}

1;
