package Kvd::GatewayLink;

=head1 NAME

Kvd::GatewayLink - speaks the frames of a gateway to a node, also those that no gateway would send

=head1 SYNOPSIS

  my $link = Kvd::GatewayLink->new($node->port);
  my $app = $link->log_in('app', $password);                  # the sender of a frame
  $link->ask($app, [qw(GET k)]);                              # { end, answers }, or undef if the link is closed
  $link->ask($app, [qw(INCR n)], try => 'sixteen bytes id');  # with a request id; recall => 1 asks for its outcome

=head1 DESCRIPTION

doc/dev/gateway.md has the format. C<send_request> and C<next_answer> are the two halves of C<ask>. Its other options
are C<id>, C<protocol>, C<context> and C<since>. C<more> has further bytes of requests, and C<missing> is the number of
bytes that the frame announces but does not bring. With C<corked>, the frame leaves together with the next one.

With C<proxy =E<gt> 1>, C<new> asks a follower for a link to its leader. C<greeting> is the kind and the payload of
another first frame, and C<early> has bytes that leave together with that frame. C<refusal> is the text of a DECLINE.

=cut

use strict;
use warnings;
use IO::Select;
use IO::Socket::INET;
use Socket qw(IPPROTO_TCP SOL_SOCKET SO_LINGER TCP_NODELAY);
use Kvd::Redis;
use Kvd::Test;

use constant { CLOCK => 3, DECLINE => 4, REQUEST => 5, ANSWER => 6, IDENTIFIED => 17, RECALL => 18, GATEWAY => 20,
	STATUS => 21, PROXY => 22, LOCAL => "\1", REDIS => 2 };

my @ENDS = qw(continues complete not-leader wrong-shard closes failed recalled unknown redirected needs-time
	busy denied);

sub new
{
	my ($class, $port, %o) = @_;
	my $socket = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port) or die "cannot connect: $@\n";
	$socket->setsockopt(IPPROTO_TCP, TCP_NODELAY, 1);
	my $self = bless { socket => $socket, in => '', ids => 0 }, $class;
	syswrite $socket, Kvd::Redis::encoded(qw(KVD LINK));
	($self->take(7) // '') eq "+LINK\r\n" or die "the node takes no link\n";
	my ($kind, $payload) = @{ $o{greeting} // [ GATEWAY, pack 'C C/a C*', $o{version} // 1, 'test', $o{proxy} // () ] };
	$self->send_frame($kind, 0, $payload . ($o{early} // ''), -length($o{early} // ''));
	my $first = $self->next_frame // die "the node has closed the link\n";
	$self->{ $first->{kind} == DECLINE ? 'refusal' : 'status' } = $first->{payload};
	return $self if defined $self->{refusal};
	$self->{since} = unpack 'x Q<', $self->next_frame->{payload};
	return $self;
}

sub status { return $_[0]{status} }
sub refusal { return $_[0]{refusal} }

# Gives all requests up, as a gateway does.
sub reset
{
	my ($self) = @_;
	$self->{socket}->setsockopt(SOL_SOCKET, SO_LINGER, pack 'i i', 1, 0);
	return close $self->{socket};
}

sub take
{
	my ($self, $bytes) = @_;
	while (length $self->{in} < $bytes) {
		IO::Select->new($self->{socket})->can_read(scaled_timeout(60)) or die "the node does not answer\n";
		sysread $self->{socket}, $self->{in}, 65_536, length $self->{in} or return undef;
	}
	return substr $self->{in}, 0, $bytes, '';
}

sub send_frame
{
	my ($self, $kind, $id, $payload, $missing) = @_;
	return $self->send_bytes(pack('V C Q<', length($payload) + ($missing // 0), $kind, $id) . $payload);
}

sub next_frame
{
	my ($self) = @_;
	my ($length, $kind, $id) = unpack 'V C Q<', $self->take(13) // return undef;
	my $payload = $self->take($length) // return undef;
	return { kind => $kind, id => $id, payload => $payload };
}

sub send_bytes
{
	my ($self, $bytes) = @_;
	local $SIG{PIPE} = 'IGNORE';
	$self->{out} .= $bytes;
	print { $self->{socket} } delete $self->{out} if !$self->{corked};
	return;
}

sub send_request
{
	my ($self, $sender, $words, %o) = @_;
	local $self->{corked} = $o{corked};
	my $context = $o{context} // pack 'C C C Q< v v', 2, 0, 0, 0, 0, 0;
	my $try = defined $o{try} ? pack 'a16 Q< V4', $o{try}, $o{since} // $self->{since}, 0, 0, 0, 0 : '';
	$self->send_frame($o{recall} ? RECALL : $try ne '' ? IDENTIFIED : REQUEST, $o{id} // ++$self->{ids},
		$try . pack('Q< Q< C v V', 0, 0, $o{protocol} // REDIS, length $sender, length $context)
			. $sender . $context . Kvd::Redis::encoded(@$words) . ($o{more} // ''), $o{missing});
	return;
}

sub next_answer
{
	my ($self) = @_;
	while (my $frame = $self->next_frame) {
		next if $frame->{kind} != ANSWER;
		my ($end, undef, $answers) = unpack 'C x12 V/a a*', $frame->{payload};
		return { end => $ENDS[$end], answers => $answers, id => $frame->{id} };
	}
	return undef;
}

sub ask { my ($self, @request) = @_; $self->send_request(@request); return $self->next_answer }

sub log_in
{
	my ($self, $user, $password) = @_;
	my $answer = $self->ask(LOCAL, [ qw(KVD LOGIN), $user, $password ])->{answers};
	return $answer =~ /\A\$3[26]\r\n(.{32})/s ? LOCAL . $1 . $user : die "$user cannot log in: $answer";
}

1;
