package Kvd::Crossing::Wire;

# One connection of any protocol. It reads while it sends, so that no pipeline is too long for it.
#
#   sent, answers   all requests and answers so far
#   ended           the server has closed the connection
#   trouble         why it could not go on: no answer came, or bytes that are no answer
#   longest_wait    the longest time in which nothing came, in seconds

use strict;
use warnings;
use IO::Socket::INET;
use Socket qw(IPPROTO_TCP TCP_NODELAY MSG_DONTWAIT MSG_NOSIGNAL);
use Kvd::Test;

use constant { PATIENCE_S => 45, PIECES => 12, PAUSE_S => 0.0003, READ_BYTES => 1 << 20 };

# $login is { user, password } or undef. Options: split (send in pieces; a number that decides where to cut),
# brief (long answers are not kept).
sub new
{
	my ($class, $protocol, $port, $login, %options) = @_;
	my $socket = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port)
		or die "cannot connect to port $port: $@\n";
	setsockopt $socket, IPPROTO_TCP, TCP_NODELAY, 1;
	my $self = bless { %options, protocol => $protocol, socket => $socket, login => $login, in => '', out => [],
		sent => [], answers => [], longest_wait => 0 }, $class;
	$protocol->log_in($socket, $login);
	return $self;
}

sub pieces
{
	my ($self, $bytes) = @_;
	return $bytes if !$self->{split};
	my @pieces;
	while (@pieces < PIECES && length $bytes > 1) {
		$self->{split} = $self->{split} * 48271 % 2147483647;
		push @pieces, substr $bytes, 0, 1 + $self->{split} % (@pieces % 2 ? 4 : 1 + length($bytes) / 3), '';
	}
	return grep {length} @pieces, $bytes;
}

sub post
{
	my ($self, @requests) = @_;
	my $bytes = '';
	for my $request (@requests) {
		push @{ $self->{sent} }, $request;
		$bytes .= $self->{protocol}->bytes($request, $self->{login}, scalar @{ $self->{sent} });
	}
	push @{ $self->{out} }, $self->pieces($bytes);
	$self->send_some;
	return $self;
}

sub send_some
{
	my ($self) = @_;
	my $out = $self->{out};
	my $n = send $self->{socket}, $out->[0], MSG_DONTWAIT | MSG_NOSIGNAL;
	@$out = () if !defined $n && !$!{EAGAIN}; # reading will find the end of the connection
	return if !$n;
	substr $out->[0], 0, $n, '';
	shift @$out if $out->[0] eq '';
	select undef, undef, undef, PAUSE_S if @$out && $self->{split};
	return;
}

sub receive_some
{
	my ($self) = @_;
	return $self->{ended} = 1 if !sysread $self->{socket}, $self->{in}, READ_BYTES, length $self->{in};
	my $answers = $self->{answers};
	eval {
		while (my $answer = $self->{protocol}->take(\$self->{in}, $self->{sent}[@$answers] // {}, @$answers + 1)) {
			$answer->{$_} = substr $answer->{$_}, 0, 200 for $self->{brief} ? qw(raw text) : ();
			push @$answers, $answer;
		}
		1;
	} or $self->{trouble} = $@;
	return;
}

# Sends and receives what it can within so many seconds. Returns false if nothing was possible.
sub advance
{
	my ($self, $seconds) = @_;
	vec(my $readable = '', fileno $self->{socket}, 1) = 1;
	my $writable = @{ $self->{out} } ? $readable : '';
	my $since = Kvd::Test::now();
	my $ready = select $readable, $writable, undef, $seconds;
	my $waited = Kvd::Test::now() - $since;
	$self->{longest_wait} = $waited if $waited > $self->{longest_wait};
	return 0 if $ready == 0;
	$self->send_some if $writable =~ /[^\0]/;
	$self->receive_some if $readable =~ /[^\0]/;
	return 1;
}

sub is_over { return $_[0]{ended} || $_[0]{trouble} }
sub is_waiting { my ($self) = @_; return !$self->is_over && @{ $self->{answers} } < @{ $self->{sent} } }

sub wait_while
{
	my ($self, $condition) = @_;
	while (!$self->is_over && $condition->()) {
		$self->advance(PATIENCE_S) or $self->{trouble} = 'nothing came for ' . PATIENCE_S . ' s';
	}
	return $self;
}

sub wait_answers { my ($self) = @_; return $self->wait_while(sub { $self->is_waiting }) }

# Sends these requests and one that ends the conversation. So missing and extra answers show without a timeout.
sub finish
{
	my ($self, @requests) = @_;
	my $last = $self->{protocol}->last_request;
	my $is_closing = grep { $_->{closes} } @{ $self->{sent} }, @requests;
	push @requests, $last if !$is_closing;
	$self->post(@requests) if @requests && !$self->is_over;
	$self->wait_while(sub { $self->is_waiting || ($last->{closes} && !$self->{answers}[-1]{stays_open}) });
	close $self->{socket};
	return $self;
}

1;
