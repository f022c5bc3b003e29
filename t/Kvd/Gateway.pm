package Kvd::Gateway;

=head1 NAME

Kvd::Gateway - a kvd --gateway in front of a node or a cluster

=head1 SYNOPSIS

  my $gateway = Kvd::Gateway->new('gw', $cluster)->start;     # or a node, or a URI
  $gateway->redis->call(qw(SET k v));                         # logged in as app, if the cluster is a Kvd::Production
  $gateway->redis('boss');                                    # as another user; with undef, without a login
  $gateway->redis_url;                                        # for a program that logs in as app
  $gateway->page('/readyz');                                  # { code, body }
  $gateway->stop;                                             # the exit code

=head1 DESCRIPTION

The gateway of a L<Kvd::Production> uses TLS, and connects from an address that the nodes take for another machine.
C<start> takes further arguments of kvd, and waits until the gateway listens. C<wait_ready> waits until it has a leader.
The port stays the same when the gateway is started again. It dies with the suite.

=cut

use strict;
use warnings;
use IO::Socket::INET;
use Kvd::Redis;
use Kvd::Test;

my @gateways;

sub is_production { return ref $_[0] && $_[0]->isa('Kvd::Production') }

sub uri_of
{
	my ($target) = @_;
	return $target if !ref $target;
	my $nodes = join ',', map { '127.0.0.1:' . $_->port } $target->can('nodes') ? $target->nodes : $target;
	return is_production($target) ? "kvs://$nodes/?sslrootcert=" . $target->ca_file : "kv://$nodes";
}

sub new
{
	my ($class, $name, $target) = @_;
	push @gateways, bless { target => $target, uri => uri_of($target), port => keep_port(), owner => $$,
		log => test_dir() . "/$name.log" }, $class;
	return $gateways[-1];
}

sub port { return $_[0]{port} }
sub pid { return $_[0]{pid} }
sub log { return -e $_[0]{log} ? slurp($_[0]{log}) : '' }

# Has the gateway started through this command.
sub under { my ($self, @command) = @_; $self->{under} = \@command; return $self }

sub start
{
	my ($self, @arguments) = @_;
	my $logged = length $self->log;
	$self->{pid} = start_command({ out => $self->{log}, err => $self->{log} },
		@{ $self->{under} // [] }, is_production($self->{target}) ? $self->{target}->under : (),
		kvd_bin('kvd'), '--gateway', $self->{uri}, '-p', $self->port, @arguments);
	poll_until(sub { substr($self->log, $logged) =~ /is ready, a gateway/ }, 30, sub {"the gateway:\n" . $self->log});
	return $self;
}

sub page
{
	my ($self, $path) = @_;
	my $socket = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $self->port) or die "no gateway: $@\n";
	print $socket "GET $path HTTP/1.1\r\nHost: localhost\r\n\r\n";
	my ($code, $body) = do { local $/; <$socket> } =~ /\AHTTP\/1.1 (\d+).*?\r\n\r\n(.*)/s;
	return { code => $code, body => $body };
}

sub metric { my ($self, $name) = @_; return ($self->page('/metrics')->{body} =~ /^kvd_gateway_$name (\d+)/m)[0] }

sub wait_ready
{
	my ($self) = @_;
	poll_until(sub { $self->page('/readyz')->{code} == 200 }, 60, sub {"the gateway to be ready:\n" . $self->log});
	return $self;
}

sub redis
{
	my ($self, $user) = (@_, 'app');
	my $redis = Kvd::Redis->new($self->port);
	return $redis if !defined $user || !is_production($self->{target});
	my ($answer) = $redis->ask([ 'AUTH', $user, $self->{target}->password($user) ]);
	return $answer eq "+OK\r\n" ? $redis : die "cannot log in at the gateway: $answer";
}

sub redis_url { my ($self) = @_; return $self->{target}->redis_url($self->port) =~ s/\Arediss:/redis:/r }

sub stop
{
	my ($self, $signal) = (@_, 'INT');
	my $pid = delete $self->{pid} // return;
	kill $signal, $pid;
	return Kvd::Test::wait_for($pid, 30);
}

END { local $?; $_->stop('KILL') for grep { $_->{owner} == $$ } @gateways }

1;
