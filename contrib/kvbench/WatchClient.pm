package WatchClient;

# Connections that write one key or watch it, for bench_watch. kvd is asked in its binary protocol, and etcd by gRPC
# (RFC 9113, RFC 7541), because its JSON gateway would add to its times. Both do the same small work for a message.
#
#   my $writer = WatchClient->writer($server, 'key');    my $watcher = WatchClient->watcher($server, 'key');
#   $writer->send_bytes($writer->next_put);              $n = $watcher->receive;    # one read: its events
#
# A server is { port, etcd }. The key undef means all keys, for kvd only.

use strict;
use warnings;
use IO::Socket::INET;
use Socket qw(IPPROTO_TCP TCP_NODELAY);
use Kvd::Proto qw(:all);

use constant { VALUE => 'x' x 100, WATCH => 28, WINDOW => 1 << 30 };
use constant { DATA => 0, HEADERS => 1, RST_STREAM => 3, SETTINGS => 4, PING => 6, GOAWAY => 7, WINDOW_UPDATE => 8 };

sub h2_frame
{
	my ($type, $flags, $stream, $payload) = @_;
	return pack('NCN', length($payload) << 8 | $type, $flags, $stream) . $payload;
}

sub grpc_headers
{
	my ($method) = @_;
	return pack '(x C/a C/a)*', ':method', 'POST', ':scheme', 'http', ':path', "/etcdserverpb.$method", ':authority',
		'localhost', 'content-type', 'application/grpc', 'te', 'trailers';
}

sub grpc_call
{
	my ($stream, $headers, $message, $ends) = @_;
	return h2_frame(HEADERS, 4, $stream, $headers) . h2_frame(DATA, $ends, $stream, pack 'x N/a', $message);
}

sub send_bytes
{
	my ($self, $bytes) = @_;
	(syswrite($self->{socket}, $bytes) // 0) == length $bytes or die "cannot send: $!\n";
	return;
}

sub connected
{
	my ($class, $server) = @_;
	my $socket = IO::Socket::INET->new("127.0.0.1:$server->{port}") or die "cannot connect: $!\n";
	setsockopt $socket, IPPROTO_TCP, TCP_NODELAY, 1;
	my $self = bless { socket => $socket, fd => fileno $socket, etcd => $server->{etcd}, in => '', messages => 0 },
		$class;
	if ($self->{etcd}) {
		$self->send_bytes("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" . h2_frame(SETTINGS, 0, 0, pack 'nN', 4, WINDOW)
			. h2_frame(WINDOW_UPDATE, 0, 0, pack 'N', WINDOW));
	} else {
		$self->send_bytes(frame(id => 1, type => $CMD{HELLO}, payload => hello_payload(name => 'bench_watch')));
		$self->receive until $self->{messages};
	}
	return $self;
}

sub writer
{
	my ($class, $server, $key) = @_;
	my $self = $class->connected($server);
	@$self{qw(stream headers)} = (-1, grpc_headers('KV/Put'));
	$self->{request} = $self->{etcd} ? pack('(C C/a)2', 0x0a, $key, 0x12, VALUE)
		: frame(id => 2, type => $CMD{PUT}, payload => write_prefix() . op(kind => 'put', key => $key, value => VALUE));
	return $self;
}

# The bytes of the next put, so that making them is not measured.
sub next_put
{
	my ($self) = @_;
	return $self->{etcd} ? grpc_call($self->{stream} += 2, @$self{qw(headers request)}, 1) : $self->{request};
}

# It returns when the server has begun the watch.
sub watcher
{
	my ($class, $server, $key) = @_;
	my $self = $class->connected($server);
	my $range = defined $key ? pack('VV x12 a*', 1, length $key, $key) : pack 'V x16', 4;
	$self->{messages} = 0;
	$self->send_bytes($self->{etcd}
		? grpc_call(1, grpc_headers('Watch/Watch'), pack('C C/a', 0x0a, pack 'C C/a', 0x0a, $key), 0)
		: frame(id => 2, type => WATCH, payload => pack('V x20 V x4', 1, 1) . $range));
	$self->receive until $self->{messages};
	return $self;
}

sub take_kvd
{
	my ($self) = @_;
	my $n = 0;
	while (length $self->{in} >= 16 && length $self->{in} >= 16 + unpack 'V', $self->{in}) {
		my $frame = substr $self->{in}, 0, 16 + unpack('V', $self->{in}), '';
		my ($type, $status) = unpack 'x12 C x v', $frame;
		die 'kvd: ' . substr($frame, 24) . "\n" if $status != 0;
		$self->{messages}++;
		$n += $type == WATCH + 128 ? unpack 'x40 V', $frame : 1;
	}
	return $n;
}

sub take_etcd
{
	my ($self) = @_;
	my $n = 0;
	while (length $self->{in} >= 9 && length $self->{in} >= 9 + (unpack('N', $self->{in}) >> 8)) {
		my $frame = substr $self->{in}, 0, 9 + (unpack('N', $self->{in}) >> 8), '';
		my ($type, $flags) = unpack 'x3 CC', $frame;
		die "etcd has ended a call\n" if $type == GOAWAY || $type == RST_STREAM && unpack('x9 N', $frame) != 0;
		$self->send_bytes(h2_frame($type, 1, 0, $type == PING ? substr $frame, 9 : ''))
			if ($type == PING || $type == SETTINGS) && !($flags & 1);
		$n++ if $type == DATA && length $frame > 9;
	}
	$self->{messages} += $n;
	return $n;
}

sub receive
{
	my ($self) = @_;
	sysread $self->{socket}, $self->{in}, 65536, length $self->{in} or die "the server has closed a connection\n";
	return $self->{etcd} ? $self->take_etcd : $self->take_kvd;
}

1;
