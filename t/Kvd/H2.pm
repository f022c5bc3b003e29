package Kvd::H2;

=head1 NAME

Kvd::H2 - gRPC frame by frame, for tests of the connection itself

=head1 SYNOPSIS

  my $c = Kvd::H2->new($node->port);                    # options: window, no_fields
  my @ids = map { $c->start(PUT, put_request("k$_", 'v')) } 1 .. 64;
  my $r = $c->finish($ids[0]);                          # { status, message, messages, reset }
  is(revision($r->{messages}[0]), $revision);
  ok($c->ping);

=head1 DESCRIPTION

Frames gather until C<flush>, or until something is awaited. So calls that are started together arrive together.

C<start(PATH, MESSAGE, %o)> opens a call. Options: C<fields>, a list of names and values; C<open>, the request does not
end; C<unread>, the client grants the stream no further window. MESSAGE may be undef. C<message(ID)> waits for the next
message of a stream, and gives undef at its end. C<frame> sends any frame. When the connection has ended, C<closed> is
true, and C<goaway> is [ last stream, code, text ] if one came.

The client checks that the server keeps to its windows. It decodes only the fields that kvd sends: no table is used.
With C<no_fields> it decodes none, so it works with etcd. A call that has a reply then counts as a success.

C<pb(NUMBER =E<gt> VALUE, ...)> encodes a protobuf message: a reference stands for a number, anything else for bytes.
C<fields_of(MESSAGE)> gives { NUMBER =E<gt> [ VALUES ] }.

=cut

use strict;
use warnings;
use Kvd::Patience;
use Exporter 'import';
use IO::Select;
use IO::Socket::INET;
use Socket qw(IPPROTO_TCP TCP_NODELAY);

use constant { DATA => 0, HEADERS => 1, RST_STREAM => 3, SETTINGS => 4, PING => 6, GOAWAY => 7, WINDOW_UPDATE => 8,
	CONTINUATION => 9, END_STREAM => 1, END_HEADERS => 4, FRAME_MAX => 16384, PATIENCE_S => scaled_timeout(120) };
use constant { (map { (uc $_ => "/etcdserverpb.KV/$_") } qw(Put Range Txn)), WATCH => '/etcdserverpb.Watch/Watch',
	GRANT => '/etcdserverpb.Lease/LeaseGrant', KEEP_ALIVE => '/etcdserverpb.Lease/LeaseKeepAlive',
	LOCK => '/v3lockpb.Lock/Lock', STATUS => '/etcdserverpb.Maintenance/Status',
	AUTHENTICATE => '/etcdserverpb.Auth/Authenticate' };

our @EXPORT = qw(pb fields_of field revision put_request range_request watch_request swap_request pairs_of events_of
	PUT RANGE TXN WATCH GRANT KEEP_ALIVE LOCK STATUS AUTHENTICATE);

# ---- protobuf

sub varint
{
	my ($n, $bytes) = (@_, '');
	for (; $n > 127; $n >>= 7) { $bytes .= chr($n & 127 | 128) }
	return $bytes . chr $n;
}

sub take_varint
{
	my ($bytes, $at) = @_;
	my ($n, $shift) = (0, 0);
	while (1) {
		die "a number is cut off\n" if $$at >= length $$bytes;
		my $byte = ord substr $$bytes, $$at++, 1;
		$n |= ($byte & 127) << $shift;
		return $n if $byte < 128;
		$shift += 7;
	}
}

sub pb
{
	my $bytes = '';
	while (my ($number, $value) = splice @_, 0, 2) {
		$bytes .= ref $value ? varint($number << 3) . varint($$value)
			: varint($number << 3 | 2) . varint(length $value) . $value;
	}
	return $bytes;
}

sub fields_of
{
	my ($bytes, $at, %fields) = ($_[0] // '', 0);
	while ($at < length $bytes) {
		my ($tag, $value) = map { take_varint(\$bytes, \$at) } 1 .. 2;
		($value, $at) = (substr($bytes, $at, $value), $at + $value) if ($tag & 7) == 2;
		push @{ $fields{ $tag >> 3 } }, $value;
	}
	return \%fields;
}

# The field at the end of a path of numbers; undef if it is not there.
sub field
{
	my ($message, @path) = @_;
	$message = fields_of($message)->{$_}[0] for @path;
	return $message;
}

sub revision { return field($_[0], 1, 3) }
sub put_request { my ($key, $value, @more) = @_; return pb(1 => $key, 2 => $value, @more) }
sub range_request { my ($key, @more) = @_; return pb(1 => $key, @more) }
sub watch_request { my ($key, @more) = @_; return pb(1 => pb(1 => $key, @more)) }

# Kubernetes' Txn: put the key if it was last changed at this revision, else read it.
sub swap_request
{
	my ($key, $revision, $value) = @_;
	return pb(1 => pb(2 => \2, 3 => $key, 6 => \$revision), 2 => pb(2 => put_request($key, $value)),
		3 => pb(1 => range_request($key)));
}

sub pair_of { my $f = fields_of($_[0]); return { key => $f->{1}[0], revision => $f->{3}[0], value => $f->{5}[0] } }
# Of the answer to a Range, and of a message of a watch. A deletion has no value.
sub pairs_of { return map { pair_of($_) } @{ fields_of($_[0])->{2} || [] } }
sub events_of { return map { pair_of(field($_, 2)) } @{ fields_of($_[0])->{11} || [] } }

# ---- sending

sub new
{
	my ($class, $port, %o) = @_;
	my $socket = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $port)
		or die "cannot connect to port $port: $!\n";
	setsockopt $socket, IPPROTO_TCP, TCP_NODELAY, 1;
	my $self = bless { socket => $socket, in => '', out => "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", next_id => 1, pongs => 0,
		no_fields => $o{no_fields},
		window => $o{window} // 65535, may_send => { 0 => 65535 }, granted => { 0 => 65535 } }, $class;
	return $self->frame(SETTINGS, 0, 0, pack 'nN', 4, $self->{window});
}

sub frame
{
	my ($self, $type, $flags, $id, $payload) = @_;
	$self->{out} .= pack('NCN', length($payload) << 8 | $type, $flags, $id) . $payload;
	return $self;
}

sub flush
{
	my ($self) = @_;
	local $SIG{PIPE} = 'IGNORE';
	while (length $self->{out}) {
		my $n = syswrite $self->{socket}, $self->{out};
		substr $self->{out}, 0, $n // length $self->{out}, '';
	}
	return $self;
}

sub text { my $n = length $_[0]; return ($n < 127 ? chr $n : "\x7f" . varint($n - 127)) . $_[0] }

sub block
{
	my ($path, @fields) = @_;
	my %more = @fields;
	my @all = (':method' => delete $more{':method'} // 'POST', ':scheme' => 'http', ':path' => $path,
		'content-type' => delete $more{'content-type'} // 'application/grpc', te => 'trailers', %more);
	return join '', map { "\0" . text($all[ 2 * $_ ]) . text($all[ 2 * $_ + 1 ]) } 0 .. $#all / 2;
}

sub start
{
	my ($self, $path, $message, %o) = @_;
	my $id = $self->{next_id};
	my @pieces = unpack '(a' . FRAME_MAX . ')*', block($path, @{ $o{fields} || [] });
	$self->{next_id} += 2;
	$self->{stream}{$id} = { messages => [], bytes => '', unread => $o{unread} };
	$self->{granted}{$id} = $self->{window};
	$self->{may_send}{$id} = $self->{server_window} // 65535;
	$self->frame($_ ? CONTINUATION : HEADERS, $_ == $#pieces ? END_HEADERS : 0, $id, $pieces[$_]) for 0 .. $#pieces;
	$self->send_bytes($id, defined $message ? pack('C N/a*', 0, $message) : '', !$o{open});
	return $id;
}

# As far as the server's windows allow, and the stream lives.
sub send_bytes
{
	my ($self, $id, $bytes, $ends) = @_;
	my $may = $self->{may_send};
	for (my $at = 0; $at < length $bytes || $ends;) {
		$self->wait_for(sub { $self->{stream}{$id}{ended} || $at == length $bytes || ($may->{0} > 0
			&& $may->{$id} > 0) });
		last if $self->{stream}{$id}{ended} || $self->{closed};
		my ($n) = sort { $a <=> $b } FRAME_MAX, length($bytes) - $at, @$may{ 0, $id };
		my $last = $at + $n == length $bytes;
		$self->frame(DATA, $last && $ends ? END_STREAM : 0, $id, substr $bytes, $at, $n);
		$_ -= $n for @$may{ 0, $id };
		$at += $n;
		last if $last;
	}
	return $self;
}

sub send_message { my ($self, $id, $message) = @_; return $self->send_bytes($id, pack 'C N/a*', 0, $message) }
sub cancel { my ($self, $id) = @_; return $self->frame(RST_STREAM, 0, $id, pack 'N', 8)->flush }

sub grant
{
	my ($self, $id, $bytes) = @_;
	$self->{granted}{$id} += $bytes;
	return $self->frame(WINDOW_UPDATE, 0, $id, pack 'N', $bytes);
}

# An unread stream is read from now on.
sub resume { my ($self, $id) = @_; $self->{stream}{$id}{unread} = 0; return $self->grant($id, 65535) }

# ---- receiving

sub take_text
{
	my ($block, $at) = @_;
	my $n = ord substr $$block, $$at++, 1;
	$n += take_varint($block, $at) if $n == 127;
	return substr $$block, ($$at += $n) - $n, $n;
}

sub on_headers
{
	my ($self, $stream, $block) = @_;
	return $stream->{status} = @{ $stream->{messages} } ? 0 : 2 if $self->{no_fields};
	for (my $at = 0; $at < length $block;) {
		my $first = ord substr $block, $at++, 1;
		$stream->{field}{':status'} = 200, next if $first == 0x88;
		my $name = $first == 0 ? take_text(\$block, \$at) : $first == 8 ? ':status'
			: $first == 15 && substr($block, $at++, 1) eq "\x10" ? 'content-type' : die "a field begins with $first\n";
		$stream->{field}{$name} = take_text(\$block, \$at) =~ s/%(..)/chr hex $1/ger;
	}
	@$stream{qw(status message)} = @{ $stream->{field} }{qw(grpc-status grpc-message)};
	return;
}

sub on_data
{
	my ($self, $id, $stream, $bytes) = @_;
	($_ -= length $bytes) >= 0 or die "stream $id: more data than the window allows\n"
		for @{ $self->{granted} }{ 0, $id };
	$self->grant($_, length $bytes) for 0, $stream->{unread} ? () : $id;
	$stream->{bytes} .= $bytes;
	while (length $stream->{bytes} >= 5 && length $stream->{bytes} >= 5 + unpack 'xN', $stream->{bytes}) {
		push @{ $stream->{messages} }, substr substr($stream->{bytes}, 0, 5 + unpack('xN', $stream->{bytes}), ''), 5;
	}
	return;
}

sub on_settings
{
	my ($self, %settings) = ($_[0], 4 => 65535, @_[ 1 .. $#_ ]);
	$self->{may_send}{$_} += $settings{4} - 65535 for grep {$_} keys %{ $self->{may_send} };
	$self->{server_window} = $settings{4};
	return $self->frame(SETTINGS, 1, 0, '');
}

sub on_frame
{
	my ($self, $type, $flags, $id, $payload) = @_;
	my $stream = $self->{stream}{$id} //= {};
	$self->on_data($id, $stream, $payload) if $type == DATA;
	$self->on_headers($stream, $payload) if $type == HEADERS;
	$self->on_settings(unpack '(nN)*', $payload) if $type == SETTINGS && !$flags;
	$stream->{reset} = unpack 'N', $payload if $type == RST_STREAM && !$stream->{ended};
	$stream->{ended} ||= ++$self->{ends} if $type == RST_STREAM || ($type == HEADERS && $flags & END_STREAM);
	$self->{may_send}{$id} += unpack 'N', $payload if $type == WINDOW_UPDATE;
	$self->{pongs}++ if $type == PING;
	$self->{goaway} = [ unpack 'NNa*', $payload ] if $type == GOAWAY;
	return;
}

# Take what comes within so many seconds. False: nothing has.
sub receive
{
	my ($self, $seconds) = @_;
	return 0 if !IO::Select->new($self->flush->{socket})->can_read($seconds);
	$self->{closed} = !sysread $self->{socket}, $self->{in}, 1 << 18, length $self->{in};
	while (length $self->{in} >= 9) {
		my ($head, $flags, $id) = unpack 'NCN', $self->{in};
		last if length $self->{in} < 9 + ($head >> 8);
		$self->on_frame($head & 255, $flags, $id, substr substr($self->{in}, 0, 9 + ($head >> 8), ''), 9);
	}
	return 1;
}

# Until the condition holds, or the connection has ended.
sub wait_for
{
	my ($self, $condition) = @_;
	until ($condition->() || $self->{closed}) {
		$self->receive(PATIENCE_S) or die 'nothing has come for ' . PATIENCE_S . " s\n";
	}
	return $self;
}

sub has_ended { my ($self, $id) = @_; return $self->{stream}{$id}{ended} }
# Wait for these streams; returns their places in the arguments, in the order in which they have ended.
sub order_of
{
	my ($self, @ids) = @_;
	$self->wait_for(sub { !grep { !$self->has_ended($_) } @ids });
	return join ' ', sort { $self->has_ended($ids[$a]) <=> $self->has_ended($ids[$b]) } 0 .. $#ids;
}

sub closed { return $_[0]->wait_for(sub {0})->{closed} }
sub goaway { return $_[0]{goaway} }

sub finish
{
	my ($self, $id) = @_;
	$self->wait_for(sub { $self->has_ended($id) });
	delete $self->{$_}{$id} for qw(granted may_send);
	return delete $self->{stream}{$id};
}

sub message
{
	my ($self, $id) = @_;
	$self->wait_for(sub { $self->has_ended($id) || @{ $self->{stream}{$id}{messages} } });
	return shift @{ $self->{stream}{$id}{messages} };
}

sub call { my ($self, @call) = @_; return $self->finish($self->start(@call)) }

# The reply of a call that has to succeed.
sub must
{
	my ($self, @call) = @_;
	my $r = $self->call(@call);
	die "$call[0]: " . ($r->{message} // 'no answer') . "\n" if ($r->{status} // 1) != 0;
	return $r->{messages}[0];
}

sub put { my ($self, @put) = @_; return revision($self->must(PUT, put_request(@put))) }
sub get { my ($self, @range) = @_; return field($self->must(RANGE, range_request(@range)), 2, 5) }

# Returns the stream, after its first message.
sub watch
{
	my ($self, $request, %o) = @_;
	my $id = $self->start(WATCH, $request, open => 1, %o);
	field($self->message($id), 3) or die "the watch was not created\n";
	return $id;
}

sub ping
{
	my ($self) = @_;
	my $before = $self->{pongs};
	return $self->frame(PING, 0, 0, '12345678')->wait_for(sub { $self->{pongs} > $before })->{pongs} > $before;
}

1;
