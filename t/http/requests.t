#!/usr/bin/perl
#
# requests.t - what real clients and proxies write is taken as it is meant, or refused with the reason.
#
# Why so: the worst answer to a header, a path or a number that kvd does not expect is 204 and the wrong data.
# So each refusal is followed by a look at the key. The limits of size are tried from both sides.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Http;

my $node = Kvd::Test->new('main')->init(max_value_size => '100kB')->start;
my $client = $node->client;
my $json = 'Content-Type: application/json';

sub http { return Kvd::Http->new($node->port) }
sub ask
{
	my ($method, $target, $body, @fields) = @_;
	return http()->ask($method, $target, body => $body, fields => \@fields);
}
sub said { my ($r) = @_; return "$r->{code} $r->{body}" }
sub txn { return said(ask(POST => '/v1/txn', $_[0], $json)) }
sub value { return $client->get($_[0])->{value} }
sub minutes { return int(($client->get($_[0])->{ttl} // 0) / 60_000 + 0.5) }

# 1. Headers that change what the body means.
$client->put('f', '0123456789');
for my $case ([ PUT => '/v1/kv/f', '6789' ], [ PUT => '/f', '{"value":1}' ],
	[ POST => '/v1/txn', '{"then":[{"del":"f"}]}' ]) {
	like(said(ask(@$case, $json, 'Content-Range: bytes 6-9/10')), qr/\A400 .*Content-Range/, "@$case[0, 1]: a part");
	like(said(ask(@$case, $json, 'Content-Encoding: gzip')), qr/\A415 .*Content-Encoding/, '... a compressed body');
}
is(ask(PUT => '/v1/kv/f', '', 'Content-Range: bytes */10')->{code}, 400, 'an empty part');
is(ask(POST => '/v1/txn', '{"then":[{"del":"f"}]}', $json, 'If-Match: "1"')->{code}, 400, 'If-Match on a transaction');
SKIP: {
	skip 'no curl here', 1 if !grep { -x "$_/curl" } split /:/, $ENV{PATH};
	spew(test_dir() . '/f', '0123456789');
	like(run_command(qw(curl -sS --noproxy * -w %{http_code} -C 6 -T), test_dir() . '/f',
		'http://127.0.0.1:' . $node->port . '/v1/kv/f')->{out}, qr/400\z/, 'curl resumes an upload');
}
is(value('f'), '0123456789', 'none of these changed the value');
is(ask(PUT => '/v1/kv/f', 'x', "Content-Encoding: $_")->{code}, 204, "Content-Encoding: $_") for qw(identity UTF-8);

# 2. ETags.
my $etag = ask(GET => '/v1/kv/f')->{field}{etag};
is(ask(GET => '/v1/kv/f', undef, qq{If-None-Match: "1", W/$etag})->{field}{'cache-control'}, 'no-cache',
	'304 has the Cache-Control of 200');
is(ask(GET => '/v1/kv/f', undef, qq{If-None-Match: "1", W/$etag})->{code}, 304, 'a list in If-None-Match');
is(ask(GET => '/v1/kv/f', undef, qq{If-Match: "a,b", $etag})->{code}, 200, 'a list in If-Match');
like(said(ask(@$_, "If-Match: W/$etag")), qr/\A412 .*weak ETag.*proxy/, "$_->[0] explains a weak ETag")
	for [ GET => '/v1/kv/f', undef ], [ PUT => '/v1/kv/f', 'y' ];
is(ask(PUT => '/v1/kv/f', 'y', qq{If-Match: "1", W/$etag, "2"})->{code}, 412, 'a write whose list lacks the version');
is(ask(PUT => '/v1/kv/f', 'z', qq{If-Match: "1", $etag,"2"})->{code} . value('f'), '204z',
	'... and one whose list has it');
is(ask(DELETE => '/v1/kv/none', undef, 'If-Match: "1", "2"')->{code}, 412, '... and one without a key');

# 3. What RFC 9112 lets clients do.
my $chunked = "PUT /v1/kv/c HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n";
my $http = http()->send_bytes($chunked, "2\r\nab\r\n0\r\nDigest: x\r\nIf-Match: \"1\"\r\n\r\n");
is($http->answer->{code}, 204, 'fields after the last chunk are discarded');
is($http->ask(GET => 'https://localhost/v1/kv/c')->{body}, 'ab', '... and a target with https:// follows');
is(http()->send_bytes($chunked, "0\r\n", $_->[0])->answer->{code}, 400, "after the last chunk: $_->[1]")
	for [ "A: b\n\r\n", 'LF alone' ], [ "GET / HTTP/1.1\r\n\r\n", 'no field' ], [ "A: b\r\n" x 3000, 'too much' ];
$http = http()->send_bytes("PUT /v1/kv/c HTTP/1.0\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\no");
poll_until(sub { value('c') eq 'ab' }, 30, 'another request meanwhile');
is($http->send_bytes('k')->answer->{code}, 204, 'HTTP/1.0 gets no "100 Continue"');

# 4. Paths and options.
like(said(ask($_ => '//v1/kv/c')), qr/\A404 .*doubled slash/, "$_ with a doubled slash") for qw(GET DELETE);
is(ask(PUT => '//c', '{"value":"slash"}')->{code} . value('/c'), '204slash', 'other keys may begin with a slash');
$client->put("s$_", 'v') for 1, 2;
my %first = (reverse => 's2', 'reverse=true' => 's2', 'reverse=True' => 's2', 'reverse=false' => 's1',
	'reverse=0' => 's1');
like(ask(GET => "/v1/scan?prefix=s&$_")->{body}, qr/\A\{"key":"$first{$_}","value"/, $_) for sort keys %first;
unlike(ask(GET => '/v1/scan?prefix=s&keys=true')->{body}, qr/"value"|error/, 'keys=true');
like(said(ask(GET => '/v1/scan?keys=perhaps')), qr/\A400 .*keys .* true, false, or without a value/, 'keys=perhaps');
my %minutes = ('5m' => 5, '5min' => 5, '1.5h' => 90, '1d12h' => 2160, '2w' => 20160);
is(ask(PUT => "/v1/kv/t?ttl=$_", 'v')->{code} . ' ' . minutes('t'), "204 $minutes{$_}",
	"ttl=$_") for sort keys %minutes;
like(said(ask(PUT => '/v1/kv/t?ttl=5y', 'v')), qr/\A400 .*ttl.*min, h, d/,
	'an unknown unit: the answer lists the units');
is(ask(PUT => '/v1/kv/t?keep_ttl=true', 'v')->{code} . ' ' . minutes('t'), '204 5', 'keep_ttl=true');
is(ask(PUT => '/v1/kv/t?keep_ttl=false', 'v')->{code} . ' ' . minutes('t'), '204 0', 'keep_ttl=false');

# 5. JSON.
for my $ttl ('3600', '3600.0', '"3600"', '3.6e3', '36E+2', '360000e-2', '0.0036e6') {
	$client->delete('j');
	is(ask(PUT => '/j', qq{{"value":"a","ttl":$ttl}})->{code} . ' ' . minutes('j'), '204 60', qq{"ttl":$ttl});
}
like(said(ask(PUT => '/j', qq{{"value":"b","ttl":$_}})), qr/\A400 .*member \\"ttl\\"/, qq{"ttl":$_ names the member})
	for qw(3600.5 1e-1 1e30 1e99999999999 0e99999999999 18446744073709551617 -5 5. "1h" "" true);
like(said(ask(PUT => '/j', qq{{"value":"b","$_":5}})),
	qr/\A400 .*member \\"$_\\"/, "the unknown member $_") for qw(key TTL);
is(value('j'), 'a', 'none of these changed the value');
like(txn('{"then":[{"put":"j","value":"c","ttl_ms":null,"keep_ttl":false}]}') . minutes('j'), qr/\A200 .*\n0\z/,
	'null and false in a transaction');
like(txn('{"then":[{"incr":"n","by":-2.0,"ttl_ms":6e5},{"incr":"n","by":"7"}]}') . minutes('n'),
	qr/\A200 .*"value":"-2".*"value":"5".*\n10\z/, '... and whole numbers');
like(txn('{"then":[{"incr":"n","by":1.5}]}'), qr/\A400 .*member \\"by\\"/, '... and a wrong one');
like(txn('{"Then":[]}'), qr/\A400 .*member \\"Then\\"/, '... and an unknown list');

# 6. The framing of chunks is not kept: 50 MB of it carry 100 kB.
SKIP: {
	skip 'no /proc here', 3 if !-r "/proc/$$/status";
	$http = http();
	$http->ask(GET => '/c');
	my $status = '/proc/' . $node->backend_of($http) . '/status';
	my $peak_mb = sub { (slurp($status) =~ /^VmHWM:\s+(\d+)/m)[0] / 1024 };
	my $before = $peak_mb->();
	for (1, 2) {
		$http->send_bytes($chunked, ('1;' . 'e' x 240 . "\r\nx\r\n") x 102_400, "0\r\n\r\n");
		is($http->answer->{code} . value('c'), '204' . 'x' x 102_400, 'a value in chunks of one byte');
	}
	cmp_ok($peak_mb->() - $before, '<', 12, '... takes little memory');
}

my $gets = join ',', ('{"get":"none"}') x 262_144;
like(txn(qq{{"else":[$gets]}}), qr/\A200 /, 'a transaction with the most steps');
like(txn(qq{{"then":[{"get":"a"}],"else":[$gets]}}), qr/\A413 .*262144/, '... and one more');

# 7. max_value_size limits the value, not its JSON.
$client->put('old', 'o' x 200);
$node->append_conf(max_value_size => '100B');
$node->restart;
$client = $node->client;
is(ask(PUT => '/a', $_->[0])->{code} . value('a'), "204$_->[1]", 'a value of the largest size, in JSON')
	for [ '{"value":"' . 'x' x 100 . '"}', 'x' x 100 ], [ '{"value":"' . '\u0001' x 100 . '"}', "\1" x 100 ];
like(said(ask(PUT => '/a', '{"value":"' . 'x' x 101 . '"}')), qr/\A413 .*this one 101/, '... and one byte more');
is(ask(PUT => '/a', '{"value":"x"' . ' ' x 5000 . '}')->{code}, 413, 'the JSON has a limit of its own');
is(ask(PUT => '/v1/kv/' . 'k' x 200, 'v')->{code}, 204, 'a key is no value');
like(txn('{"if":[{"key":"old","value":"' . 'o' x 200 . '"}]}'), qr/\A200 /, '... nor is what a condition compares');

# 8. Settings that no client may change are not called writable.
my %writable = ask(GET => '/v1/settings')->{body} =~ /"name":"(\w+)".*"writable":(\w+)/g;
is($writable{$_}, 'false', "$_ is not writable") for qw(audit_log tls peer_auth);
is($writable{log_level}, 'true', 'log_level is');

done_testing;
