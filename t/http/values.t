#!/usr/bin/perl
#
# values.t - keys over HTTP: any bytes in, the same bytes out, and conditions that hold.
#
# Why so: a value that a program stores here is read by others through the C library, so both doors must mean the same
# key, bytes, version and deadline; keys with %, /, zeros and dots are where other stores went wrong. A condition that
# is overlooked loses an update without a word. Bodies come in pieces of the client's choice.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use Kvd::Test;
use Kvd::Http;
use Kvd::Proto qw(:all);

my $node = Kvd::Test->new('main')->init(max_value_size => '100kB')->start;
my $client = $node->client;

sub dial
{
	my $s = IO::Socket::INET->new(PeerAddr => '127.0.0.1', PeerPort => $node->port, Timeout => 20)
		or die "cannot connect: $@\n";
	$s->autoflush(1);
	return $s;
}
my $s = dial();

# The next answer: "CODE BODY" and its fields.
my %field;
sub answer
{
	my ($no_body) = @_;
	my $r = ($no_body ? Kvd::Http->on($s)->head : Kvd::Http->on($s)->answer) or die "no answer\n";
	my ($code, $body) = @$r{qw(code body)};
	%field = %{ $r->{field} };
	return $code >= 400 ? "$code " . ($body =~ /"error":"(\w+)"/ ? $1 : '') : length $body ? "$code $body" : $code;
}

sub ask
{
	my ($method, $target, $body, @fields) = @_;
	print $s "$method $target HTTP/1.1\r\nHost: localhost\r\n", (map {"$_\r\n"} @fields),
		(defined $body ? 'Content-Length: ' . length($body) . "\r\n" : ''), "\r\n", defined $body ? $body : '';
	return answer($method eq 'HEAD');
}

# 1. The same key and bytes at both doors.
my $bytes = join '', map {chr} 0 .. 255;
is(ask('PUT', '/v1/kv/a', $bytes), 204, 'PUT');
my $version = $field{etag};
my $r = $client->get('a');
is($r->{value}, $bytes, 'the binary protocol reads the bytes');
is($version, "\"$r->{version}\"", '... and the version');
is(ask('GET', '/v1/kv/a'), "200 $bytes", 'GET');
is("$field{etag} $field{'content-type'} $field{'cache-control'}", "$version application/octet-stream no-cache",
	'... with its version');
is(ask('HEAD', '/v1/kv/a'), 200, 'HEAD');
is($field{'content-length'}, 256, '... tells the length');
for my $case (
	[ '/v1/kv/a%2Fb//c', 'a/b//c' ], [ '/v1/kv/%00%ff%25', "\0\xff%" ], [ '/v1/kv/a+b%2541', 'a+b%41' ],
	[ '/v1/kv?key=a/%2e%2e/b', 'a/../b' ], [ '/v1/kv//', '/' ], [ '/v1/kv/k%3Fx', 'k?x' ],
) {
	my ($target, $key) = @$case;
	is(ask('PUT', $target, "of $target"), 204, "PUT $target");
	is($client->get($key)->{value}, "of $target", '... is the key that is meant');
	is(ask('GET', $target), "200 of $target", '... and is read back');
}
is(ask('DELETE', '/v1/kv/a'), 204, 'DELETE') for 1 .. 2;
is(ask('GET', '/v1/kv/a'), '404 NOT_FOUND', '... and it is gone');
is(ask('PUT', '/v1/kv/empty', ''), 204, 'an empty value');
is(ask('GET', '/v1/kv/empty'), 200, '... is a value');

# 2. Conditions.
is(ask('PUT', '/v1/kv/c', 1, 'If-None-Match: *'), 201, 'created');
my $first = $field{etag};
is(ask('PUT', '/v1/kv/c', 2, 'If-None-Match: *'), '412 CONDITION_FAILED', '... once');
is($field{etag}, $first, '... and who is there is told');
is(ask('PUT', '/v1/kv/c', 2, "If-Match: $first"), 204, 'If-Match with the present version');
my $second = $field{etag};
is(ask('PUT', '/v1/kv/c', 3, "If-Match: $first"), '412 CONDITION_FAILED', '... and with an old one');
is($field{etag}, $second, '... which is told, too');
is(ask('PUT', '/v1/kv/c', 3, "If-Match: W/$second"), '412 CONDITION_FAILED', 'a weak one never matches');
is(ask('DELETE', '/v1/kv/c', undef, "If-Match: $first"), '412 CONDITION_FAILED', 'DELETE with an old one');
is(ask('GET', '/v1/kv/c'), '200 2', 'none of these changed anything');
is(ask('GET', '/v1/kv/c', undef, "If-None-Match: $second"), 304, 'not modified');
is(ask('GET', '/v1/kv/c', undef, "If-None-Match: $first"), '200 2', '... but since an older one');
is(ask('GET', '/v1/kv/c', undef, "If-Match: $first"), '412 CONDITION_FAILED', 'GET of a version that is gone');
is(ask('DELETE', '/v1/kv/c', undef, "If-Match: $second"), 204, 'DELETE with the present one');
is(ask('PUT', '/v1/kv/c', 3, 'If-Match: *'), '412 CONDITION_FAILED', 'If-Match: * where nothing is');
is($field{etag}, undef, '... so there is no version');

# 3. Deadlines and options.
is(ask('PUT', '/v1/kv/t?ttl=1h', 'x'), 204, 'ttl=1h');
is(ask('GET', '/v1/kv/t'), '200 x', '... is there');
ok($field{'kvd-ttl-ms'} > 3_000_000 && $field{'kvd-ttl-ms'} <= 3_600_000, '... for an hour');
is(ask('PUT', '/v1/kv/t?keep_ttl', 'y'), 204, 'keep_ttl');
ask('GET', '/v1/kv/t');
ok($field{'kvd-ttl-ms'}, '... keeps it');
is(ask('PUT', '/v1/kv/t', 'z'), 204, 'without it');
ask('GET', '/v1/kv/t?freshness=local');
ok(!$field{'kvd-ttl-ms'}, '... it is gone');
is(ask('PUT', '/v1/kv/t?ack=none', 'n'), 204, 'ack=none');
is($field{etag}, undef, '... has no version');
is(ask('GET', '/v1/kv/t'), '200 n', '... and is seen by its connection');
is(ask('PUT', '/v1/kv/s?ttl=1ms', 'x'), 204, 'ttl=1ms');
poll_until(sub { ask('GET', '/v1/kv/s') eq '404 NOT_FOUND' }, 60, 'a key to expire');

# 4. Counting.
is(ask('POST', '/v1/kv/n?incr=5'), '200 5', 'incr=5 where nothing is');
is(ask('POST', '/v1/kv/n?incr=-7&ttl=1h', ''), '200 -2', 'incr=-7 with an empty body');
my $counted = $field{etag};
is(ask('GET', '/v1/kv/n'), '200 -2', '... is there');
is($field{etag}, $counted, '... with its version');
ok($field{'kvd-ttl-ms'}, '... and the deadline');
is(ask('POST', '/v1/kv/n?incr=1', undef, 'If-Match: "5"'), '412 CONDITION_FAILED', 'only if it is still the same');
is(ask('POST', '/v1/kv/n?incr=1', undef, $_), '403 BAD_REQUEST', "$_ may not count")
	for 'Origin: http://evil.example', 'Origin: null';
is(ask('POST', "/v1/kv/n?incr=$_"), '400 BAD_REQUEST', "incr=$_") for '', '+1', '1.5', '9223372036854775808';
is(ask('POST', '/v1/kv/n?incr=9223372036854775807'), '200 9223372036854775805', 'a large step');
is(ask('POST', '/v1/kv/n?incr=3'), '409 OUT_OF_RANGE', '... but not out of 64 bits');
is(ask('POST', '/v1/kv/t?incr=1'), '409 NOT_INTEGER', 'a value that is no number');
is(ask('GET', '/v1/kv/n'), '200 9223372036854775805', 'none of these changed it');

# 5. What is wrong is said, and changes nothing; the connection goes on.
is(ask('PUT', $_, 'x'), '400 BAD_REQUEST', "PUT $_")
	for '/v1/kv/', '/v1/kv', '/v1/kv/a%2', '/v1/kv/a%zz', '/v1/kv/a?ttl=0', '/v1/kv/a?ttl=5y', '/v1/kv/a?ttl=60',
	'/v1/kv/a?tll=5s', '/v1/kv/a?freshness=local', '/v1/kv/a?key=b', '/v1/kv/a?ttl=5s&keep_ttl';
is(ask('PUT', '/v1/kv/a', 'x', $_), '400 BAD_REQUEST', $_)
	for 'If-Match: 5', 'If-Match: "1", 2', 'If-None-Match: "5"';
is(ask('PUT', '/v1/kv/a', 'x', 'Origin: http://evil.example'), '403 BAD_REQUEST', 'a page of another site');
is(ask('POST', '/v1/kv/a', 'x'), '400 BAD_REQUEST', 'POST without incr');
is(ask('PATCH', '/v1/kv/a', 'x'), '405 BAD_REQUEST', 'PATCH');
is($field{allow}, 'GET, HEAD, POST, PUT, DELETE', '... and what is allowed');
is(ask('GET', '/v1/kv/a'), '404 NOT_FOUND', 'nothing was stored');

# 6. Bodies as they come: in pieces, in chunks, after 100 Continue, too large.
my $long = join '', map {"line $_\n"} 1 .. 9000;
print $s "PUT /v1/kv/b HTTP/1.1\r\nHost: h\r\nContent-Length: ", length $long, "\r\nExpect: 100-continue\r\n\r\n";
is(answer(1), 100, '100 Continue');
for my $i (0 .. length($long) / 9999) {
	print $s substr $long, $i * 9999, 9999;
	select undef, undef, undef, 0.002;
}
is(answer(), 204, '... and the body in pieces');
is($client->get('b')->{value}, $long, '... is whole');
my $chunked = "PUT /v1/kv/b HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n";
my $all = $chunked . "5\r\nhello\r\n1;x=y\r\n,\r\n0006\r\n\r\n0\r\n\r\r\n0\r\n\r\n";
for my $byte (split //, $all) {
	print $s $byte;
	select undef, undef, undef, 0.0005;
}
is(answer(), 204, 'chunks, byte by byte');
is($client->get('b')->{value}, "hello,\r\n0\r\n\r", '... become the value');
print $s $all, "GET /v1/kv/b HTTP/1.1\r\nHost: h\r\n\r\n";
is(answer(), 204, 'chunks at once');
is(answer(), "200 hello,\r\n0\r\n\r", '... and the next request behind them');
print $s "\r";
select undef, undef, undef, 0.05;
print $s "\nGET /v1/kv/b HTTP/1.1\r\nHost: h\r\n\r\n";
is(answer(), "200 hello,\r\n0\r\n\r", 'an empty line behind a body, which comes in two pieces');
for my $case (
	[ "5\nhello\r\n0\r\n\r\n", 'LF alone' ], [ "4\r\nhello\r\n0\r\n\r\n", 'a wrong size' ],
	[ "0x5\r\nhello\r\n0\r\n\r\n", '0x' ], [ "\r\n", 'no size' ], [ "123456789\r\n", 'too many digits' ],
) {
	my ($body, $what) = @$case;
	print $s $chunked, $body;
	is(answer(), '400 BAD_REQUEST', "chunks with $what");
	$s = dial();
}
print $s $chunked, "20000\r\n", 'x' x 131_072;
is(answer(), '413 VALUE_TOO_LARGE', 'a chunk that is too large');
$s = dial();
print $s "PUT /v1/kv/b HTTP/1.1\r\nHost: h\r\nContent-Length: 102401\r\nExpect: 100-continue\r\n\r\n";
is(answer(), '413 VALUE_TOO_LARGE', 'a value that is too large is refused before it is sent');
is($client->get('b')->{value}, "hello,\r\n0\r\n\r", 'none of these changed anything');

# 7. A pipeline: answers in order, reads see the writes before them.
$s = dial();
my $h = "HTTP/1.1\r\nHost: h\r\n";
print $s map { ("PUT /v1/kv/p ${h}Content-Length: 3\r\n\r\n$_", "GET /v1/kv/p $h\r\n") } 100 .. 149;
my @got = map { (answer(), answer()) } 100 .. 149;
is_deeply(\@got, [ map { (204, "200 $_") } 100 .. 149 ], 'fifty writes and reads in one go');

# 8. A stop that waits for clients does not wait for one that only keeps its connection: stop() dies after 30 s.
$client->close;
is($node->stop('smart'), 0, 'a smart stop with an idle HTTP connection');

done_testing;
