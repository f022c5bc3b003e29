package Kvd::Crossing::Http;

# HTTP in the crossing test. Protocols.pm describes the methods.
#
# The commands are the pages and routes of http_route.c. Each needs a row in %PATHS.

use strict;
use warnings;
use File::Basename qw(dirname);
use JSON::PP;
use MIME::Base64;
use Kvd::Test;
use Kvd::Crossing::Binary;
use Kvd::Crossing::Data;
use Kvd::Crossing::Draw;

my %KINDS = (401 => 'login', 403 => 'denied', 307 => 'elsewhere', 503 => 'later', 500 => 'unknown',
	map { ($_ => 'ok') } 200, 201, 204, 304, 404, 412);
my @HEALTH = (compare => 'access', before_login => 1, closes => 1, tells_health => 1);
my $JSON = JSON::PP->new->canonical->ascii;

sub escaped { return $_[0] =~ s/([^\w:])/sprintf '%%%02X', ord $1/ger }

sub page
{
	my (@traits) = @_;
	return sub { (method => pick(qw(GET GET HEAD)), target => $_[0], any_node => 1, @traits) };
}

sub one_key
{
	my ($base, $body_of, @methods) = @_;
	my ($method, $key) = (pick(@methods), draw_key());
	my @options = ($method eq 'POST' ? 'incr=' . pick(1, -5) : (),
		$method =~ /\AP/ && chance(25) ? 'ttl=' . draw_seconds() . 's' : (),
		$method =~ /GET|HEAD/ && chance(20) ? 'wait=2ms' : (),
		$method eq 'PUT' && chance(15) ? 'lease=' . pick(LEASE, LEASE + 1) : ());
	return (method => $method, target => $base . escaped($key) . (@options ? '?' . join '&', @options : ''),
		keys => [$key], writes => scalar $method !~ /GET|HEAD/, body => $method eq 'PUT' ? $body_of->() : undef,
		fields => [ chance(25) ? pick('If-Match: *', 'If-None-Match: *', 'If-Match: "1"') : () ],
		chunked => chance(25));
}

sub scan
{
	my ($method, $prefix) = (pick(qw(GET GET GET DELETE)), draw_prefix());
	my $option = $method eq 'GET' ? pick('', '&reverse', '&keys', '&limit=2', '&typed') : '';
	return (method => $method, target => '/v1/scan?prefix=' . escaped($prefix) . $option, writes => $method ne 'GET',
		range => 1, not_with_shards => $prefix eq '');
}

# Revisions differ between servers. A node may not have applied the newest write, so only a refusal is compared.
sub watch
{
	my ($key, $prefix) = (draw_key(), draw_prefix());
	my %what = chance(50) ? (target => 'key=' . escaped($key), keys => [$key])
		: (target => 'prefix=' . escaped($prefix), not_with_shards => $prefix eq '');
	return (%what, method => pick(qw(GET GET GET HEAD)), compare => 'access', any_node => 1, range => 1,
		target => "/v1/watch?$what{target}&initial&wait=10s" . pick('', '&keys', '&prev'));
}

sub txn
{
	my (%parts) = @_;
	my @keys = map { $_->{key} // $_->{get} // $_->{put} // $_->{incr} // $_->{del} // () }
		map {@$_} @parts{ sort keys %parts };
	return (method => 'POST', target => '/v1/txn', keys => \@keys, writes => 1, body => $JSON->encode(\%parts),
		fields => ['Content-Type: application/json']);
}

sub range_txn
{
	my $range = sub { +{ prefix => draw_prefix() } };
	return (txn(if => [ map { +{ empty => $range->() } } 1 .. below(2) ], else => [ { count => $range->() } ],
		then => [ { put => draw_key(), value => 7 }, { scan => $range->() } ]), range => 1, not_with_shards => 1,
		keys => []); # only one branch names a key
}

sub draw_txn
{
	return range_txn() if chance(20);
	my $condition = sub { +{ key => draw_key(), @{ pick([ absent => \1 ], [ present => \1 ], [ value => 'one' ],
		[ created => '1' ]) } } };
	my $step = sub { chance(40) ? { put => draw_key(), value => 7 } : { pick(qw(get incr del)) => draw_key() } };
	return txn(if => [ map { $condition->() } 1 .. below(3) ], then => [ map { $step->() } 0 .. below(3) ],
		else => [ map { $step->() } 1 .. below(2) ]);
}

# See draw_lease() and draw_lock() of Binary.pm.
sub lease
{
	my ($method, $rest) =
		@{ pick([ POST => '?ttl=1s&' ], [ POST => '/' . LEASE . '?' ], [ DELETE => '/' . (LEASE + 1) . '?' ],
			[ GET => '/' . LEASE . '?' ], [ GET => '?' ]) };
	return (method => $method, target => "/v1/lease${rest}key=" . escaped(draw_key()), compare => 'access');
}

sub lock_request
{
	my $method = pick(qw(GET POST POST PUT DELETE));
	return (method => 'GET', target => '/v1/lock?prefix=' . LOCK_NAME, compare => 'access') if chance(20);
	my $query = $method eq 'GET' ? '' : '?lease=' . (LEASE + 1) . ($method eq 'POST' ? pick('', '&wait=1s') : '');
	return (method => $method, target => '/v1/lock/' . LOCK_NAME . $query, keys => [ 'lock:{' . LOCK_NAME . '}/' ]);
}

my %PATHS = (
	'/' => page(compare => 'access', before_login => 1),
	(map { ($_ => page(@HEALTH)) } qw(/livez /readyz /leader)),
	(map { ($_ => page(compare => 'access', needs => 'monitor')) } qw(/metrics /v1/status /v1/shards /v1/watchers)),
	'/v1/slow' => page(compare => 'access', needs => 'monitor'),
	(map { ($_ => page(compare => 'access', needs => 'admin')) } qw(/v1/users /v1/scripts)),
	'/v1/me' => page(compare => 'access'),
	(map { ($_ => page(compare => 'access')) } qw(/v1/clients /v1/hotkeys)),
	'/v1/kv' => sub { one_key('/v1/kv/', \&draw_value, qw(GET GET HEAD PUT PUT POST DELETE)) },
	'/KEY' => sub { one_key('/', sub { $JSON->encode({ value => draw_value() }) }, qw(GET HEAD PUT DELETE)) },
	'/v1/history' => sub {
		my $key = draw_key();
		# One byte of each value: an administrator's earlier step may have copied a hidden one here.
		(method => 'GET', target => "$_[0]/" . escaped($key) . '?preview=1', keys => [$key], compare => 'access');
	},
	'/v1/elements' => sub {
		my $key = draw_key(pick(qw(list zset stream)));
		(method => 'GET', target => "$_[0]/" . escaped($key) . pick('', '?limit=2'), keys => [$key],
			$key =~ /stream/ ? (compare => 'access') : ()); # its consumers have times
	},
	'/v1/call' => sub {
		my ($words, @traits) = Kvd::Crossing::Binary::draw_call();
		(@traits, method => 'POST', target => $_[0], body => $JSON->encode($words),
			fields => ['Content-Type: application/json']);
	},
	'/v1/lease' => \&lease,
	'/v1/lock' => \&lock_request,
	'/v1/scan' => \&scan,
	'/v1/keys' => sub { (method => 'GET', target => "$_[0]?prefix=" . escaped(draw_prefix()), compare => 'access') },
	'/v1/watch' => \&watch,
	'/v1/txn' => \&draw_txn,
	'/v1/settings' => sub {
		(page(compare => 'access', needs => 'monitor')->(@_),
			chance(50) ? (method => 'PUT', body => '{"log_level":null}', needs => 'admin') : ());
	},
);

sub new
{
	my ($class) = @_;
	my @paths = slurp(dirname(__FILE__) . '/../../../src/backend/http/http_route.c') =~ m{\{ "(/[^"]*)",}g
		or die "http_route.c has no table of paths\n";
	@paths = grep { !m{\A/(?:v3|version|health|\w+/\w+_read)\z} } @paths; # of etcd's API, a protocol of its own
	$PATHS{$_} or die "the crossing test cannot draw the path $_: add a row to %PATHS in " . __FILE__ . "\n" for @paths;
	return bless { name => 'HTTP', family => 'HTTP', paths => \@paths, logs_in_each_time => 1 }, $class;
}

sub names { return @{ $_[0]{paths} } }
sub everyday { return qw(/v1/kv /v1/kv /KEY) }
sub keyed { return qw(/v1/kv /KEY /v1/txn) }

sub request
{
	my ($self, $name, %request) = @_;
	my $text = join ' ', @request{qw(method target)}, @{ $request{fields} || [] }, $request{body} // ();
	return { keys => [], %request, name => "$request{method} $name", text => $text };
}

sub draw { my ($self, $name) = @_; return $self->request($name, $PATHS{$name}->($name)) }

sub transaction
{
	my ($self, $first, @rest) = @_;
	return ($self->draw('/v1/txn'), $first, $self->draw('/v1/txn'), @rest);
}

sub greeting { return }
sub get { return $_[0]->request('/v1/kv', method => 'GET', target => '/v1/kv/' . escaped($_[1]), keys => [ $_[1] ]) }
sub probes { my ($self) = @_; return map { $self->get($_) } HIDDEN . 1, OWN . 1 }
sub last_request { return $_[0]->request('/livez', method => 'GET', target => '/livez', @HEALTH, anonymous => 1) }

sub wide
{
	my ($self, $value, @keys) = @_;
	return map { [ $self->request('/v1/txn', txn(then => $_)) ] } [ map { +{ put => $_, value => $value } } @keys ],
		[ map { +{ del => $_ } } @keys ];
}

sub large
{
	my ($self, $key, $times) = @_;
	return ([ ($self->get($key)) x $times ],
		[ $self->request('/v1/txn', txn(then => [ ({ get => $key }) x $times ])) ]);
}

sub log_in { return }

sub bytes
{
	my ($self, $request, $login) = @_;
	my @fields = ('Host: localhost', @{ $request->{fields} || [] });
	my $body = $request->{body};
	push @fields, 'Authorization: Basic ' . encode_base64("$login->{user}:$login->{password}", '')
		if $login && !$request->{anonymous};
	if (defined $body && $request->{chunked}) {
		push @fields, 'Transfer-Encoding: chunked';
		$body = join '', map { sprintf "%x\r\n%s\r\n", length, $_ } $body =~ /(.{1,50})/gs, '';
	} elsif (defined $body) {
		push @fields, 'Content-Length: ' . length $body;
	}
	return join "\r\n", "$request->{method} $request->{target} HTTP/1.1", @fields, '', $body // '';
}

# The body that begins at $at and where it ends, or nothing if it is not complete.
sub body_at
{
	my ($in, $at, $head) = @_;
	if (my ($length) = $head =~ /^Content-Length: (\d+)\r$/mi) {
		return $at + $length <= length $$in ? (substr($$in, $at, $length), $at + $length) : ();
	}
	die "this answer does not say where it ends: $head\n" if $head !~ /^Transfer-Encoding: chunked\r$/mi;
	my $body = '';
	while (substr($$in, $at, 20) =~ /\A([0-9a-f]+)\r\n/) {
		my ($size, $from) = (hex $1, $at + length($1) + 2);
		$at = $from + $size + 2;
		last if $at > length $$in;
		return ($body, $at) if $size == 0;
		$body .= substr $$in, $from, $size;
	}
	return;
}

sub take
{
	my ($self, $in, $request) = @_;
	my $at = 4 + index $$in, "\r\n\r\n";
	return undef if $at < 4;
	my $head = substr $$in, 0, $at;
	my ($code) = $head =~ m{\AHTTP/1\.1 (\d{3}) } or die "these bytes are no answer: $head\n";
	my $has_body = ($request->{method} // '') ne 'HEAD' && $code != 204 && $code != 304;
	my ($body, $end) = $has_body ? body_at($in, $at, $head) : ('', $at) or return undef;
	my $raw = substr $$in, 0, $end, '';
	$body =~ s/"(version|expires_ms|next|message)":(?:"(?:[^"\\]|\\.)*"|\d+)/$1/g;
	return { kind => $request->{tells_health} && $code == 503 ? 'ok' : $KINDS{$code} // 'error', raw => $raw,
		text => join(' ', $code, $head =~ /^(ETag|Kvd-TTL-Ms):/mgi, $body),
		$head =~ /^Connection: close/mi ? (closes => 1) : (stays_open => 1) };
}

1;
