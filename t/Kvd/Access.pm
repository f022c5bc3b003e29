package Kvd::Access;

=head1 NAME

Kvd::Access - how the clients of the suites reach a node that demands TLS and a login

=head1 DESCRIPTION

L<Kvd::Production> registers the ports of its nodes here. L<Kvd::Client>, L<Kvd::Redis>, L<Kvd::Http> and the method
C<kvctl> look each port up, so a suite uses them in the same way in each set-up.

C<port_for(PORT)> is the port to connect to: that of a tunnel which adds TLS, or PORT itself.
C<login_for(PORT, USER)> is a user with its password, C<token_for(PORT)> a token for HTTP, and C<under(PORT)> the start
of a command that makes kvctl an administrator on another machine. These three are empty for other ports.

Redis and HTTP clients log in as C<$USER>. While C<$LOCAL> is set, clients connect without TLS from the node's own
machine, as a proxy does that terminates TLS there.

=cut

use strict;
use warnings;

use constant ADMINISTRATOR => 'boss';

our $USER = 'app';
our $LOCAL = 0;

my (%setup, %tunnel); # by the port of a node

sub register
{
	my ($port, $setup, $tunnel) = @_;
	($setup{$port}, $tunnel{$port}) = ($setup, $tunnel);
	return;
}

sub port_for { my ($port) = @_; return $LOCAL ? $port : $tunnel{$port} // $port }
sub token_for { my ($port) = @_; return $setup{$port} ? $setup{$port}->token($USER) : () }
sub under { my ($port) = @_; return $setup{$port} ? $setup{$port}->under_administrator : () }

sub login_for
{
	my ($port, $user) = @_;
	$user //= $USER;
	return $setup{$port} ? ($user, $setup{$port}->password($user)) : ();
}

1;
