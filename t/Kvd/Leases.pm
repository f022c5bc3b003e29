package Kvd::Leases;

=head1 NAME

Kvd::Leases - the leases of one node, by HTTP, for tests of what the engine does with them

=head1 SYNOPSIS

  my $leases = Kvd::Leases->new($node);             # further arguments are header fields
  my $id = $leases->grant('5s');
  $leases->put('k', 'v', $id);
  $leases->left($id);                               # ms; 0: it is over

=head1 DESCRIPTION

Each call has a connection of its own, so the node may restart in between. C<put>, C<renew> and C<revoke> return
C<OK> or the name of the status. C<has> tells whether a key exists, and C<keys> lists those of a lease.
C<grant>, C<left>, C<keys> and C<has> die if the node cannot answer.

=cut

use strict;
use warnings;
use JSON::PP qw(decode_json);
use Kvd::Http;

sub new
{
	my ($class, $node, @fields) = @_;
	return bless { node => $node, fields => \@fields }, $class;
}

sub ask
{
	my ($self, $method, $path, @more) = @_;
	my $r = Kvd::Http->new($self->{node}->port)->ask($method, "/v1/$path", fields => $self->{fields}, @more)
		or die "no answer to $method $path\n";
	$r->{status} = $r->{code} < 300 ? 'OK' : decode_json($r->{body})->{error};
	return $r;
}

# The body as JSON; undef if the status is $absent.
sub json
{
	my ($self, $absent, @request) = @_;
	my $r = $self->ask(@request);
	return undef if $r->{status} eq $absent;
	die "@request: $r->{body}" if $r->{status} ne 'OK';
	return decode_json($r->{body});
}

sub grant { my ($self, $ttl) = @_; return $self->json('', POST => "lease?ttl=$ttl")->{id} }
sub renew { my ($self, $id) = @_; return $self->ask(POST => "lease/$id")->{status} }
sub revoke { my ($self, $id) = @_; return $self->ask(DELETE => "lease/$id")->{status} }
sub left { my ($self, $id) = @_; return ($self->json('LEASE_GONE', GET => "lease/$id") // {})->{left_ms} // 0 }
sub keys { my ($self, $id) = @_; return [ map { $_->{key} } @{ $self->json('', GET => "lease/$id")->{keys} } ] }

sub put
{
	my ($self, $key, $value, $id) = @_;
	return $self->ask(PUT => "kv/$key?lease=$id", body => $value)->{status};
}

sub has
{
	my ($self, $key) = @_;
	my $r = $self->ask(GET => "kv/$key");
	die "GET $key: $r->{body}" if $r->{status} !~ /^(OK|NOT_FOUND)$/;
	return $r->{status} eq 'OK';
}

# A short lease with this key. A slow machine may lose one before the put.
sub brief
{
	my ($self, $key, $ttl) = @_;
	for (1 .. 20) {
		my $id = $self->grant($ttl // '1s');
		return $id if $self->put($key, 'brief', $id) eq 'OK';
	}
	die "no lease lived long enough for a put\n";
}

1;
