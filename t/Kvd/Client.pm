package Kvd::Client;

=head1 NAME

Kvd::Client - a client of the kvd protocol in Perl, for tests

=head1 SYNOPSIS

  my $c = Kvd::Client->new(port => $node->port);
  my $a = $c->put('key', 'value', ttl => 1000);     # { status => 'OK', version => ... }
  $a = $c->get('key');                              # { status => 'OK', value, version, ttl }
  $a = $c->call($CMD{PING}, 'x');                   # { status, payload, id, ... }
  $c->send_bytes($anything);  $a = $c->receive;     # undef when the server closed the connection

=head1 DESCRIPTION

Every answer is a hash with C<status> (the code's name), C<code>, C<id>, C<type>, C<payload> and, for errors,
C<detail> and C<text>. The high-level calls add what the command answers.

C<receive> dies of an answer that breaks doc/dev/protocol.md: a wrong CRC, length, flag or status, or a payload with
missing or leftover bytes. It also dies if the answer is not that to the oldest request made by C<request>, and if the
connection ends within a frame. Of requests that a test builds and sends by C<send_bytes>, it checks the form of the
answers; the test checks their order. C<trust_crc> saves the time of the CRC for payloads of more than 1 MiB.

A connection that ends, or a server silent for C<timeout> seconds (60), makes C<call> and what is built on it die with
"connection lost" or "no answer"; C<receive> returns undef when the connection has ended.

C<new> takes C<port>, C<host>, C<timeout>, C<admin> (ask for a reserved connection), C<name>, and C<hello =E<gt> 0> to
send no HELLO. A refused connection makes it die with the code's name and the server's sentence. With C<user> and
C<password> it logs in.

=cut

use strict;
use warnings;
use IO::Socket::INET;
use Socket qw(IPPROTO_TCP TCP_NODELAY MSG_NOSIGNAL);
use Time::HiRes qw(time);
use Errno qw(EAGAIN EINTR);
use Digest::SHA qw(hmac_sha256 sha256);
use MIME::Base64;
use Kvd::Access;
use Kvd::Patience;
use Kvd::Proto qw(:all);

use constant FRAME_MAX => 17_039_360;

sub new
{
	my ($class, %o) = @_;
	my $self = bless { in => '', next_id => 1, asked => [], %o, timeout => scaled_timeout($o{timeout} // 60) }, $class;
	my $socket = IO::Socket::INET->new(
		PeerAddr => $o{host} || '127.0.0.1',
		PeerPort => Kvd::Access::port_for($o{port}),
		Proto => 'tcp',
		Timeout => scaled_timeout(60)
	) or die "cannot connect to port $o{port}: $@\n";
	setsockopt $socket, IPPROTO_TCP, TCP_NODELAY, 1;
	binmode $socket;
	$self->{socket} = $socket;
	if (!defined $o{hello} || $o{hello}) {
		my $a = $self->call($CMD{HELLO}, hello_payload(%o));
		die "$a->{status}: $a->{text}\n" if $a->{code} != 0;
		@$self{qw(version highest key_max value_max frame_max batch_ops_max role term)} =
			unpack 'vvVVVVCx3Q<', $a->{payload};
	}
	@o{qw(user password)} = Kvd::Access::login_for($o{port}, Kvd::Access::ADMINISTRATOR) if !defined $o{user};
	$self->log_in(@o{qw(user password)}) if defined $o{user};
	return $self;
}

my %salted; # PBKDF2 takes its time

sub salt_password
{
	my ($password, $salt, $rounds) = @_;
	return $salted{"$rounds $salt $password"} ||= do {
		my $u = hmac_sha256($salt . pack('N', 1), $password);
		my $all = $u;
		$all ^= $u = hmac_sha256($u, $password) for 2 .. $rounds;
		$all;
	};
}

# SCRAM-SHA-256; dies with the code's name and the server's sentence.
sub log_in
{
	my ($self, $user, $password) = @_;
	my $bare = "n=$user,r=" . encode_base64(join('', map { chr int rand 256 } 1 .. 18), '');
	my $a = $self->call($NODE_CMD{AUTH}, pack('CCx2', 1, 1) . "n,,$bare");
	die "$a->{status}: $a->{text}\n" if $a->{code} != 0;
	my ($nonce, $salt, $rounds) = $a->{payload} =~ /\Ar=([^,]+),s=([^,]+),i=(\d+)\z/ or die "no SCRAM: $a->{payload}\n";
	my $key = salt_password($password, decode_base64($salt), $rounds);
	my $client = hmac_sha256('Client Key', $key);
	my $said = "$bare,$a->{payload},c=biws,r=$nonce";
	my $proof = encode_base64($client ^ hmac_sha256($said, sha256($client)), '');
	$a = $self->call($NODE_CMD{AUTH}, pack('CCx2', 2, 1) . "c=biws,r=$nonce,p=$proof");
	die "$a->{status}: $a->{text}\n" if $a->{code} != 0;
	die "the server does not know the user\n"
		if $a->{payload} ne 'v=' . encode_base64(hmac_sha256($said, hmac_sha256('Server Key', $key)), '');
	return $self;
}

# Keep trying until the server takes us; dies with the last reason.
sub new_patiently
{
	my ($class, %o) = @_;
	my $until = time + scaled_timeout($o{patience} || 30);
	while (1) {
		my $self = eval { $class->new(%o) };
		return $self if $self;
		die $@ if time > $until;
		select undef, undef, undef, 0.02;
	}
}

sub socket { return $_[0]{socket} }

sub close
{
	my ($self) = @_;
	CORE::close($self->{socket}) if $self->{socket};
	delete $self->{socket};
	return;
}

sub send_bytes
{
	my ($self, $bytes) = @_;
	$self->{by_hand} = 1;
	return $self->write_all($bytes);
}

sub write_all
{
	my ($self, $bytes) = @_;
	local $SIG{PIPE} = 'IGNORE';
	my $at = 0;
	while ($at < length $bytes) {
		my $n = syswrite $self->{socket}, $bytes, length($bytes) - $at < 1048576 ? length($bytes) - $at : 1048576, $at;
		if (!defined $n) {
			next if $!{EINTR};
			return 0;
		}
		$at += $n;
	}
	return 1;
}

# Send a request; its id.
sub request
{
	my ($self, $command, $payload) = @_;
	my $id = $self->{next_id}++;
	push @{ $self->{asked} }, { id => $id, command => $command, form => { answer_form($command, $payload // '') } };
	$self->write_all(frame(id => $id, type => $command, payload => $payload)) or die "connection lost\n";
	return $id;
}

# At least n bytes into the buffer; false when the connection has ended.
sub fill
{
	my ($self, $n) = @_;
	my $until = time + $self->{timeout};
	while (length $self->{in} < $n) {
		my $left = $until - time;
		my $set = '';
		vec($set, fileno $self->{socket}, 1) = 1;
		my $ready = select $set, undef, undef, $left > 0 ? $left : 0;
		next if $ready < 0 && $!{EINTR};
		die "no answer within $self->{timeout} s\n" if $ready <= 0;
		my $want = $n - length $self->{in};
		my $got = sysread $self->{socket}, $self->{in}, $want < 65536 ? 65536 : $want, length $self->{in};
		next if !defined $got && $!{EINTR};
		$self->{reset} = !defined $got;
		return 0 if !$got;
	}
	return 1;
}

# A reset may discard bytes that the server has sent, and a server that is killed may stop anywhere in a long answer.
sub ended
{
	my ($self) = @_;
	my $left = length $self->{in};
	die "connection lost within a frame, after $left bytes\n"
		if $left > 0 && !$self->{reset} && ($left < 16 || header($self->{in})->{length} < 4096);
	return undef;
}

# The request that this header answers; undef if the server ends the connection, or the test has made the request.
sub request_of
{
	my ($self, $h) = @_;
	my $oldest = $self->{asked}[0];
	return undef if $h->{type} == 128 && $h->{status} != 0 && $h->{id} == 0;
	return shift @{ $self->{asked} }
		if $oldest && $oldest->{id} == $h->{id} && ($oldest->{command} | 128) == $h->{type};
	return undef if $self->{by_hand};
	die "answer of type $h->{type} to request $h->{id} instead of " . ($oldest ? $oldest->{id} : 'none') . "\n";
}

sub receive
{
	my ($self) = @_;
	return $self->ended if !$self->fill(16);
	my $h = header($self->{in});
	die "answer of $h->{length} bytes and type $h->{type}\n" if $h->{length} > FRAME_MAX || $h->{type} < 128;
	return $self->ended if !$self->fill(16 + $h->{length});
	my $payload = substr $self->{in}, 16, $h->{length};
	substr($self->{in}, 0, 16 + $h->{length}) = '';
	die "answer with a wrong CRC\n" if !($self->{trust_crc} && $h->{length} > 1048576) && !frame_ok($h, $payload);
	my $request = $self->request_of($h);
	if ($request) {
		check_answer($h, $payload, %{ $request->{form} });
	} else {
		check_answer_of_any_form($h, $payload); # the test has built the request
	}
	my $a = { id => $h->{id}, type => $h->{type}, code => $h->{status}, payload => $payload,
		status => $CODE_NAME{ $h->{status} } || $h->{status} };
	@$a{qw(detail text)} = error_payload($payload) if $h->{status} != 0;
	return $a;
}

# The answer to a request that was sent, checked to be its.
sub answer
{
	my ($self, $id, $command) = @_;
	my $a = $self->receive or die "connection lost\n";
	die "$a->{status}: $a->{text}\n" if $a->{type} == 128;
	die "answer to request $a->{id} instead of $id\n" if $a->{id} != $id;
	die "answer of type $a->{type} to command $command\n" if $a->{type} != $command + 128;
	return $a;
}

sub call
{
	my ($self, $command, $payload) = @_;
	return $self->answer($self->request($command, $payload), $command);
}

# --- commands ---------------------------------------------------------------------------------------

sub ping { my ($self, $bytes) = @_; return $self->call($CMD{PING}, $bytes) }

sub with_version
{
	my ($a) = @_;
	$a->{version} = unpack 'Q<', $a->{payload} if $a->{code} == 0;
	return $a;
}

sub put
{
	my ($self, $key, $value, %o) = @_;
	return with_version($self->call($CMD{PUT}, put_payload($key, $value, %o)));
}

sub delete
{
	my ($self, $key, %o) = @_;
	return with_version($self->call($CMD{DELETE}, write_prefix(%o) . op(%o, kind => 'delete', key => $key)));
}

# All of [start, end) at once; end undef: no end.
sub drop_range
{
	my ($self, $start, $end, %o) = @_;
	return with_version($self->call($CMD{DELETE},
		write_prefix(%o) . op(kind => 'delete_range', key => $start, value => $end)));
}

sub incr
{
	my ($self, $key, $step, %o) = @_;
	my $a = with_version($self->call($CMD{INCR},
		write_prefix(%o) . op(%o, kind => 'incr', key => $key, value => $step)));
	$a->{value} = unpack 'q<', substr $a->{payload}, 8 if $a->{code} == 0;
	return $a;
}

sub batch
{
	my ($self, $ops, %o) = @_;
	return with_version($self->call($CMD{BATCH}, batch_payload($ops, %o)));
}

sub get
{
	my ($self, $key, %o) = @_;
	my $a = $self->call($CMD{GET}, get_payload($key, %o));
	@$a{qw(version ttl value)} = unpack 'Q<Q<a*', $a->{payload} if $a->{code} == 0;
	return $a;
}

sub mget
{
	my ($self, $keys, %o) = @_;
	my $a = $self->call($CMD{MGET}, mget_payload($keys, %o));
	return $a->{code} == 0 ? { %$a, %{ parse_mget($a->{payload}) } } : $a;
}

# One page: as parse_history().
sub history
{
	my ($self, $key, %o) = @_;
	my $a = $self->call($CMD{HISTORY}, history_payload($key, %o));
	return $a->{code} == 0 ? { %$a, %{ parse_history($a->{payload}) } } : $a;
}

# { version }: the floor. Revision 0 ends all history.
sub compact
{
	my ($self, $revision) = @_;
	my $a = $self->call($CMD{COMPACT}, pack 'x8Q<', $revision);
	$a->{version} = unpack 'Q<', $a->{payload} if $a->{code} == 0;
	return $a;
}

# { session, ttl }; of a session to stamp writes with: put(..., stamp => [ $session, $serial, $confirmed ])
sub session_open
{
	my ($self, $ttl) = @_;
	my $a = $self->call($CMD{SESSION}, pack 'Cx3VQ<', 0, 0, $ttl || 0);
	@$a{qw(session ttl)} = unpack 'Q<Q<', $a->{payload} if $a->{code} == 0;
	return $a;
}

sub session_close
{
	my ($self, $session) = @_;
	return $self->call($CMD{SESSION}, pack 'Cx3VQ<', 1, 0, $session);
}

# One page.
sub scan
{
	my ($self, %o) = @_;
	my $a = $self->call($CMD{SCAN}, scan_payload(%o));
	return $a->{code} == 0 ? { %$a, %{ parse_scan($a->{payload}) } } : $a;
}

# The options of the step that goes on behind an answer with `more`.
sub behind
{
	my ($a, %o) = @_;
	return (%o, snapshot => $a->{snapshot}, $o{reverse} ? (end => $a->{last}) : (start => $a->{last}, after => 1));
}

# One page of limit entries in as many steps as the server takes for it: each ends after a bounded time. As scan.
sub scan_page
{
	my ($self, %o) = @_;
	my ($limit, @entries) = ($o{limit});
	while (1) {
		my $a = $self->scan(%o, limit => $limit - @entries);
		return $a if $a->{code} != 0;
		push @entries, @{ $a->{entries} };
		return { %$a, entries => \@entries } if !$a->{more} || @entries >= $limit;
		%o = behind($a, %o);
	}
}

# All pages; entries. limit: of each page. Dies on an error.
sub scan_all
{
	my ($self, %o) = @_;
	my @entries;
	while (1) {
		my $a = $self->scan(%o);
		die "SCAN: $a->{status}: $a->{text}\n" if $a->{code} != 0;
		push @entries, @{ $a->{entries} };
		return \@entries if !$a->{more};
		%o = behind($a, %o);
	}
}

# All steps of a COUNT; the number. Dies on an error.
sub count_all
{
	my ($self, %o) = @_;
	my $sum = 0;
	while (1) {
		my $a = $self->count(%o);
		die "COUNT: $a->{status}: $a->{text}\n" if $a->{code} != 0;
		$sum += $a->{count};
		return $sum if !$a->{more};
		%o = behind($a, %o);
	}
}

# One step.
sub count
{
	my ($self, %o) = @_;
	my $a = $self->call($CMD{COUNT}, count_payload(%o));
	@$a{qw(snapshot count more last)} = unpack 'Q<Q<Cx7a*', $a->{payload} if $a->{code} == 0;
	return $a;
}

# { keys, entries, tombstones, bytes, disk_bytes, cuts }
sub estimate
{
	my ($self, %o) = @_;
	my $a = $self->call($CMD{ESTIMATE}, count_payload(%o));
	@$a{qw(keys entries tombstones bytes disk_bytes cuts)} = unpack 'Q<5V', $a->{payload} if $a->{code} == 0;
	return $a;
}

sub delete_range
{
	my ($self, %o) = @_;
	my $a = $self->call($CMD{DELETE_RANGE}, delete_range_payload(%o));
	@$a{qw(version deleted more next)} = unpack 'Q<Q<Cx7a*', $a->{payload} if $a->{code} == 0;
	return $a;
}

# { name => value }
sub stats
{
	my ($self, $prefix) = @_;
	my $a = $self->call($CMD{STATS}, defined $prefix ? $prefix : '');
	die "STATS: $a->{status}: $a->{text}\n" if $a->{code} != 0;
	return { map { split / /, $_, 2 } split /\n/, $a->{payload} };
}

my %ACTION = (list => 0, set => 1, reset => 2, reload => 3);

# rows: [ name, value, unit, source, restart, default, help ]
sub config
{
	my ($self, $action, $text) = @_;
	my $a = $self->call($CMD{CONFIG}, pack('Cx3', $ACTION{$action}) . (defined $text ? $text : ''));
	$a->{rows} = [ map { [ split /\t/, $_, -1 ] } split /\n/, $a->{payload} ] if $a->{code} == 0;
	return $a;
}

sub checkpoint
{
	my ($self, %o) = @_;
	my $a = $self->call($CMD{CHECKPOINT}, pack 'VV', $o{deadline} || 0, $o{compact} ? 1 : 0);
	$a->{lsn} = unpack 'Q<', $a->{payload} if $a->{code} == 0;
	return $a;
}

1;
