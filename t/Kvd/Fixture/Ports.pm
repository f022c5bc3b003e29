package Kvd::Fixture::Ports;

=head1 NAME

Kvd::Fixture::Ports - the ports of servers whose addresses get stored in a fixture

=head1 DESCRIPTION

C<stored_port> returns a port below those that the system hands out, so that no suite ever has it as its own.
C<stored_cluster> returns a L<Kvd::Cluster> on such ports, and the fact C<ports> for L<Kvd::Fixture>.

=cut

use strict;
use warnings;
use Exporter 'import';
use IO::Socket::INET;
use Kvd::Cluster;

our @EXPORT_OK = qw(stored_port stored_cluster);

use constant FIRST_PORT => 21_000;

my @kept_ports;

sub stored_port
{
	my ($port, $socket) = (FIRST_PORT, IO::Socket::INET->new(Proto => 'tcp'));
	$port++ until $socket->bind($port, INADDR_LOOPBACK);
	setsockopt $socket, SOL_SOCKET, SO_REUSEADDR, 1 or die "cannot share a port: $!\n"; # It is kept as by keep_port.
	push @kept_ports, $socket;
	return $port;
}

sub stored_cluster
{
	my $cluster = Kvd::Cluster->new(proxy => 0, election => 1000);
	my %ports = map { $_->name => { client_port => stored_port(), peer_port => stored_port() } } $cluster->nodes;
	@$_{qw(port client_port peer_port)} = @{ $ports{ $_->name } }{qw(client_port client_port peer_port)}
		for $cluster->nodes;
	return ($cluster, \%ports);
}

1;
