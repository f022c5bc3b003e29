package Kvd::Http;

=head1 NAME

Kvd::Http - HTTP/1.1 byte by byte, for tests

=head1 SYNOPSIS

  my $c = Kvd::Http->new($node->port);
  my $r = $c->ask(PUT => '/v1/kv/a', body => 'x', fields => ['If-Match: *']);
  # { code, field => { lower-case name => value }, body, chunks, whole }

  $c->send_request(GET => '/v1/scan');              # and read the answer later, or in part
  my $head = $c->head;

=head1 DESCRIPTION

One connection, which is kept. C<ask> returns undef when it has ended. C<whole> is false when the answer broke off
before its end; C<chunks> are the sizes of its chunks. C<receive_buffer> given to C<new> makes a client that takes no
more bytes than that before it reads; C<from> is the loopback address that it connects from.

The client is strict. It dies on an answer that RFC 9110 or RFC 9112 forbids, and on one whose end it cannot find: a
real client would wait for ever, or take the next answer for a part of this one.

=cut

use strict;
use warnings;
use IO::Socket::INET;
use Socket qw(SOL_SOCKET SO_RCVBUF pack_sockaddr_in inet_aton);
use Kvd::Access;
use Kvd::Patience;

use constant PATIENCE_S => scaled_timeout(60);

sub new
{
	my ($class, $port, %o) = @_;
	my $s = IO::Socket::INET->new(Proto => 'tcp') or die "no socket: $!\n";
	setsockopt $s, SOL_SOCKET, SO_RCVBUF, pack('i', $o{receive_buffer}) if $o{receive_buffer};
	bind $s, pack_sockaddr_in(0, inet_aton($o{from})) or die "cannot bind to $o{from}: $!\n" if $o{from};
	connect $s, pack_sockaddr_in(Kvd::Access::port_for($port), inet_aton('127.0.0.1'))
		or die "cannot connect to port $port: $!\n";
	binmode $s;
	$s->autoflush(1);
	return bless { socket => $s, map { (token => $_) } Kvd::Access::token_for($port) }, $class;
}

# The same on a socket that is connected already.
sub on { my ($class, $s) = @_; return bless { socket => $s }, $class }

sub socket { return $_[0]{socket} }

sub send_bytes
{
	my ($self, @bytes) = @_;
	print { $self->{socket} } @bytes;
	return $self;
}

sub send_request
{
	my ($self, $method, $target, %o) = @_;
	my @fields = ('Host: ' . ($o{host} || 'localhost'), @{ $o{fields} || [] });
	push @fields, "Authorization: Bearer $self->{token}" if $self->{token};
	push @fields, 'Content-Length: ' . length $o{body} if defined $o{body};
	return $self->send_bytes("$method $target HTTP/1.1\r\n", (map {"$_\r\n"} @fields), "\r\n", $o{body} // '');
}

sub patiently
{
	my ($code) = @_;
	local $SIG{ALRM} = sub { die 'no answer within ' . PATIENCE_S . " s\n" };
	alarm PATIENCE_S;
	my $result = $code->();
	alarm 0;
	return $result;
}

my $TOKEN = qr/[!#\$%&'*+.^_`|~0-9A-Za-z-]+/;
my $DAY = qr/(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun)/;
my $MONTH = qr/(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)/;

# The form of the fields that a client acts on. Each of them may be sent once.
my %FORM = (
	'allow' => qr/\A$TOKEN(?:, $TOKEN)*\z/,
	'connection' => qr/\A(?:close|keep-alive)\z/,
	'content-length' => qr/\A\d+\z/,
	'content-type' => qr{\A$TOKEN/$TOKEN(?:; ?$TOKEN=$TOKEN)*\z},
	'date' => qr/\A$DAY, \d\d $MONTH \d{4} \d\d:\d\d:\d\d GMT\z/,
	'etag' => qr{\A(?:W/)?"[!#-~]*"\z},
	'location' => qr{\Ahttps?://[!-~]+\z},
	'retry-after' => qr/\A\d+\z/,
	'transfer-encoding' => qr/\Achunked\z/,
);

# The field that an answer with this code must have.
my %NEEDS = (304 => 'etag', 307 => 'location', 401 => 'www-authenticate', 405 => 'allow');

sub has_no_body { my ($r) = @_; return $r->{code} < 200 || $r->{code} == 204 || $r->{code} == 304 }
sub closes { my ($r) = @_; return ($r->{field}{connection} // '') eq 'close' }

sub check_head
{
	my ($r) = @_;
	my ($code, $field) = @$r{qw(code field)};
	my $framings = grep { defined $field->{$_} } qw(content-length transfer-encoding);
	die "answer $code has both Content-Length and Transfer-Encoding\n" if $framings == 2;
	die "answer $code may have no Content-Length or Transfer-Encoding\n" if $framings && ($code < 200 || $code == 204);
	die "answer $code does not say where it ends\n" if !$framings && !has_no_body($r) && !closes($r);
	die "answer $code has no Date\n" if $code >= 200 && !defined $field->{date};
	die "answer $code has no $NEEDS{$code}\n" if $NEEDS{$code} && !defined $field->{ $NEEDS{$code} };
	die "answer 304 has no Cache-Control\n" if $code == 304 && !$field->{'cache-control'};
	die "answer $code has a body without Content-Type\n" if $field->{'content-length'} && !$field->{'content-type'};
	return $r;
}

# Status line and fields of the next answer.
sub head
{
	my ($self) = @_;
	my $s = $self->{socket};
	return patiently(sub {
		my $first = readline $s;
		return undef if !defined $first;
		die "bytes follow an answer that closed the connection: $first" if $self->{closed};
		my ($code) = $first =~ m{\AHTTP/1\.1 ([1-5]\d\d) [ -~]+\r\n\z} or die "no status line: $first";
		my %r = (code => $code, field => {}, body => '', chunks => [], whole => 1);
		while ((my $line = readline($s) // die "answer $code ends inside its head\n") ne "\r\n") {
			my ($name, $value) = $line =~ /\A($TOKEN): ([\t -~]*)\r\n\z/ or die "no header: $line";
			$name = lc $name;
			die "a malformed header: $line" if $FORM{$name} && $value !~ $FORM{$name};
			die "a repeated header: $line" if $FORM{$name} && defined $r{field}{$name};
			$r{field}{$name} = join ', ', $r{field}{$name} // (), $value;
		}
		$self->{closed} = closes(\%r);
		return check_head(\%r);
	});
}

sub take
{
	my ($self, $n, $r) = @_;
	my $bytes = '';
	read $self->{socket}, $bytes, $n;
	$r->{whole} = 0 if length $bytes < $n;
	return $bytes;
}

sub take_chunks
{
	my ($self, $r) = @_;
	while ($r->{whole}) {
		my $line = readline $self->{socket};
		if (!defined $line || $line !~ /\n\z/) {
			$r->{whole} = 0;
			last;
		}
		my $size = hex(($line =~ /\A([0-9a-fA-F]+)\r\n\z/)[0] // die "no size of a chunk: $line");
		push @{ $r->{chunks} }, $size;
		$r->{body} .= $self->take($size, $r);
		die "a chunk is longer than its size\n" if $self->take(2, $r) ne "\r\n" && $r->{whole};
		last if $size == 0;
	}
	return;
}

# The next chunk of an answer that has no end yet; '' is the last one.
sub chunk
{
	my ($self) = @_;
	return patiently(sub {
		my $line = readline($self->{socket}) // die "the answer breaks off\n";
		my $bytes = $self->take(hex(($line =~ /\A([0-9a-f]+)\r\n\z/)[0] // die "no size of a chunk: $line"), {});
		die "a chunk does not end at its size\n" if $self->take(2, {}) ne "\r\n";
		return $bytes;
	});
}

# What belongs to that head: RFC 9112 6.3.
sub body
{
	my ($self, $r) = @_;
	return $r if has_no_body($r);
	return patiently(sub {
		if ($r->{field}{'transfer-encoding'}) {
			$self->take_chunks($r);
		} elsif (defined $r->{field}{'content-length'}) {
			$r->{body} = $self->take($r->{field}{'content-length'}, $r);
		} else {
			local $/;
			$r->{body} = readline($self->{socket}) // '';
		}
		return $r;
	});
}

# The next answer, with its body.
sub answer
{
	my ($self) = @_;
	my $r = $self->head;
	return $r && $self->body($r);
}

sub ask
{
	my ($self, $method, $target, %o) = @_;
	$self->send_request($method, $target, %o);
	return $method eq 'HEAD' ? $self->head : $self->answer;
}

1;
