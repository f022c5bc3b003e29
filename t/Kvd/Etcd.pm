package Kvd::Etcd;

=head1 NAME

Kvd::Etcd - a client of etcd's API, through the JSON gateway or by gRPC

=head1 SYNOPSIS

  my $e = Kvd::Etcd->new($node->port);              # or: ->new($port, grpc => 1, token => $token)
  my $revision = $e->put('k', 'v', lease => 7);     # dies unless it succeeds
  my $r = $e->call('kv/range', { key => 'k' });     # the response, or { code, error }
  my $w = $e->watch(key => 'k', prev_kv => \1);     # a stream; $w->{created} is its first message
  my @events = $w->events_until($revision);

=head1 DESCRIPTION

Methods are named by the gateway's paths, and messages have the gateway's form, except that bytes are not in base64.

C<stream(PATH, REQUESTS)> opens a call. Its C<next> is the next message, then C<{ code, error }>; the code of a good end
is 0. C<cancel> gives the call up. Only with gRPC, C<send> adds a request and C<half_close> ends them.

gRPC goes through F<etcd_grpc.py>; C<has_grpc> tells whether that can run. C<start_etcd> starts the real etcd and
returns its port, or undef if it is not installed. C<etcdctl(PORT, ARGUMENTS)> runs that program.

=cut

use strict;
use warnings;
use Exporter 'import';
use File::Basename qw(dirname);
use IPC::Open2;
use JSON::PP;
use MIME::Base64;
use Kvd::Http;
use Kvd::Test;

our @EXPORT = qw(has_grpc program_path start_etcd etcdctl etcdctl_command prefix wait_for_etcd_api PYTHON);

use constant PYTHON => '/usr/bin/python3'; # the one that has Debian's modules
use constant UNAVAILABLE => 14;

my $JSON = (eval { require JSON::XS; 'JSON::XS' } // 'JSON::PP')->new->canonical->ascii;
my %BYTES = map { ($_ => 1) } qw(key keys value range_end name);

sub has_grpc { return -x PYTHON && -d '/usr/lib/python3/dist-packages/etcd3' }
sub program_path { my ($name) = @_; return (grep {-x} map {"$_/$name"} split /:/, $ENV{PATH})[0] }

# The fields of a request that name all keys with this prefix.
sub prefix { return (key => $_[0], range_end => $_[0] =~ s/(.)\z/chr(1 + ord $1)/ser) }

sub start_etcd
{
	my $program = program_path('etcd') or return undef;
	my ($port, $peer) = (keep_port(), 'http://127.0.0.1:' . keep_port());
	my $dir = test_dir() . "/etcd.$port";
	start_command({ out => "$dir.log", err => "$dir.log" }, $program, "--data-dir=$dir", '--unsafe-no-fsync',
		'--heartbeat-interval=10', '--election-timeout=100', "--initial-cluster=default=$peer",
		(map {"--$_-client-urls=http://127.0.0.1:$port"} qw(listen advertise)),
		map {"--$_-peer-urls=$peer"} qw(listen initial-advertise));
	poll_until(sub { eval { Kvd::Etcd->new($port)->revision } }, 60, 'etcd');
	return $port;
}

sub etcdctl_command { my ($port, @rest) = @_; return ('etcdctl', "--endpoints=127.0.0.1:$port", '--command-timeout=60s',
	'--dial-timeout=60s', @rest) }

sub etcdctl
{
	my @options = ref $_[0] ? shift : ();
	return run_command(@options, etcdctl_command(@_));
}

# A new cluster refuses writes and watches until all members have agreed on its feature level.
sub wait_for_etcd_api
{
	for my $node (@_) {
		poll_until(sub { my $w = Kvd::Etcd->new($node->port)->watch(key => 'k'); $w->{created}{created}
			&& !$w->{created}{canceled} }, 60, 'the cluster to keep history');
	}
	return;
}

# A copy in which $convert has changed all bytes.
sub converted
{
	my ($data, $convert, $is_bytes) = @_;
	return [ map { converted($_, $convert, $is_bytes) } @$data ] if ref $data eq 'ARRAY';
	return $is_bytes && !ref $data ? $convert->($data) : $data if ref $data ne 'HASH';
	my $names_are_text = exists $data->{password} || exists $data->{clientURLs};
	return { map { ($_ => converted($data->{$_}, $convert, $BYTES{$_} && !$names_are_text)) } keys %$data };
}

sub encoded { return converted($_[0], sub { encode_base64($_[0], '') }) }
sub decoded { return converted($_[0], \&decode_base64) }
sub request_text { return $JSON->encode(encoded($_[0])) }

sub new { my ($class, $port, %o) = @_; return bless { %o, port => $port }, $class }
sub fields { my ($self) = @_; return (fields => [ $self->{token} ? "Authorization: $self->{token}" : () ]) }

sub call
{
	my ($self, $path, $request) = @_;
	if ($self->{grpc}) {
		my $stream = $self->stream($path, $request // {})->half_close;
		my $reply = $stream->next;
		$stream->next if !defined $reply->{code};
		return $reply;
	}
	delete $self->{http} if time > ($self->{used} // 0) + 2; # the server ends idle connections
	my $http = delete $self->{http} // Kvd::Etcd::Http->new($self->{port});
	my $r = $http->ask(POST => "/v3/$path", $self->fields, body => request_text($request // {}))
		or die "the connection has ended during $path\n";
	$self->{http} = $http if !$http->{closed};
	@$self{qw(http_code used)} = ($r->{code}, time);
	my $reply = $JSON->decode($r->{body});
	$reply->{code} //= UNAVAILABLE if $r->{code} != 200; # a server that starts answers before it knows the protocol
	return decoded($reply->{result} // $reply);
}

# The same for a call that has to succeed.
sub must
{
	my ($self, $path, $request) = @_;
	my $reply = $self->call($path, $request);
	die "$path: $reply->{error}\n" if $reply->{code};
	return $reply;
}

sub put
{
	my ($self, $k, $v, %o) = @_;
	return $self->must('kv/put', { key => $k, value => $v, %o })->{header}{revision};
}

sub del { my ($self, $k, %o) = @_; return $self->must('kv/deleterange', { key => $k, %o })->{header}{revision} }
sub range { my ($self, %o) = @_; return $self->must('kv/range', \%o) }
sub get { my ($self, $k, %o) = @_; return $self->range(key => $k, %o)->{kvs}[0] }
sub revision { return $_[0]->range(key => 'k')->{header}{revision} }
sub grant { my ($self, $ttl, %o) = @_; return $self->must('lease/grant', { TTL => $ttl, %o })->{ID} }

# One Txn that puts these pairs; returns its revision.
sub put_all
{
	my ($self, %pairs) = @_;
	my @puts = map { +{ request_put => { key => $_, value => $pairs{$_} } } } sort keys %pairs;
	return $self->must('kv/txn', { success => \@puts })->{header}{revision};
}

sub stream
{
	my ($self, $path, @requests) = @_;
	return ($self->{grpc} ? 'Kvd::Etcd::Grpc' : 'Kvd::Etcd::Gateway')->open($self, $path, @requests);
}

sub watch
{
	my ($self, %create) = @_;
	my $stream = $self->stream('watch', { create_request => \%create });
	$stream->{created} = $stream->next;
	return $stream;
}

package Kvd::Etcd::Http;
use parent -norequire, 'Kvd::Http';

# etcd's own gateway sends trailers.
sub take_chunks
{
	my ($self, $r) = @_;
	my $line = sub { readline($self->socket) // die "the answer breaks off\n" };
	while (my $size = hex $line->() =~ s/\r\n//r) {
		$r->{body} .= substr $self->take($size + 2, $r), 0, $size;
	}
	1 while $line->() ne "\r\n";
	return;
}

package Kvd::Etcd::Stream;

# The events up to one of at least this revision. The messages are kept in {messages}.
sub events_until
{
	my ($self, $revision) = @_;
	my @events;
	while (!@events || $events[-1]{kv}{mod_revision} < $revision) {
		my $message = $self->next;
		die 'the watch has ended: ' . $JSON->encode($message) . "\n"
			if defined $message->{code} || $message->{canceled};
		push @{ $self->{messages} }, $message;
		push @events, @{ $message->{events} || [] };
	}
	return @events;
}

package Kvd::Etcd::Gateway;
use parent -norequire, 'Kvd::Etcd::Stream';

sub open
{
	my ($class, $client, $path, @requests) = @_;
	my $http = Kvd::Http->new($client->{port});
	$http->send_request(POST => "/v3/$path", $client->fields, body => join '',
		map { Kvd::Etcd::request_text($_) } @requests);
	return bless { http => $http, in => '' }, $class;
}

sub next
{
	my ($self) = @_;
	my $http = $self->{http};
	if (!$self->{head}) {
		$self->{head} = $http->head or die "the connection has ended\n";
		@$self{qw(in ended)} = ($http->body($self->{head})->{body} . "\n", 1)
			if !$self->{head}{field}{'transfer-encoding'};
	}
	while ($self->{in} !~ /\S.*\n/) {
		return { code => 0 } if $self->{ended};
		my $chunk = $http->chunk;
		$self->{ended} = $chunk eq '';
		$self->{in} .= $chunk;
	}
	$self->{in} =~ s/\A\s*(.*)\n//;
	my $line = $JSON->decode($1);
	$line->{code} //= Kvd::Etcd::UNAVAILABLE if $self->{head}{code} != 200;
	return { code => $line->{error}{grpc_code}, error => $line->{error}{message} } if ref $line->{error};
	return Kvd::Etcd::decoded($line->{result} // $line);
}

sub cancel { close $_[0]{http}->socket; return }

package Kvd::Etcd::Grpc;
use parent -norequire, 'Kvd::Etcd::Stream';

my ($from, $to, $calls, %lines);

sub order
{
	my ($self, %order) = @_;
	IPC::Open2::open2($from, $to, Kvd::Etcd::PYTHON, File::Basename::dirname(__FILE__) . '/etcd_grpc.py') if !$to;
	print {$to} $JSON->encode({ id => "$self->{id}", %order }), "\n";
	return $self;
}

sub open
{
	my ($class, $client, $path, @requests) = @_;
	my $self = bless { id => ++$calls }, $class;
	$self->order(path => $path, port => "$client->{port}", token => $client->{token});
	$self->send($_) for @requests;
	return $self;
}

sub send { my ($self, $request) = @_; return $self->order(request => Kvd::Etcd::encoded($request)) }
sub half_close { return $_[0]->order(close => 1) }
sub cancel { $_[0]->order(cancel => 1); return }

sub next
{
	my ($self) = @_;
	Kvd::Http::patiently(sub {
		while (!@{ $lines{ $self->{id} } || [] }) {
			my $line = $JSON->decode(readline($from) // die "etcd_grpc.py has ended\n");
			push @{ $lines{ delete $line->{id} } }, $line;
		}
	});
	my $line = shift @{ $lines{ $self->{id} } };
	return $line->{result} ? Kvd::Etcd::decoded($line->{result}) : $line;
}

1;
