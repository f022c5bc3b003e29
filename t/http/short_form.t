#!/usr/bin/perl
#
# short_form.t - GET, PUT and DELETE /KEY: the short form, for programs that were written for a small store.
#
# Why so: such a program must not notice the change, and what it stores must be the value, not the JSON around it. A
# body that is almost right would store something else than was meant, so it is refused, and nothing changes. Names of
# pages are no keys here: a key called "metrics" must not hide the metrics, nor a PUT to a page vanish somewhere.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Http;

my $node = Kvd::Test->new('main')->init(max_value_size => '1kB')->start;
my $client = $node->client;
my $http = Kvd::Http->new($node->port);

sub ask
{
	my ($method, $path, $body, @fields) = @_;
	my $r = $http->ask($method => $path, body => $body, fields => \@fields);
	return $r->{code} . (length $r->{body} && $r->{code} < 400 ? " $r->{body}" : '');
}

# 1. What is stored is the value.
for my $case (
	[ '{"value":"world"}', 'world' ], [ ' { "value" : "a\n\u00e4\ud83d\ude00\"" } ', "a\n\xc3\xa4\xf0\x9f\x98\x80\"" ],
	[ '{"value":42}', '42' ], [ '{"value":{"a": [1, "b c", null]}}', '{"a":[1,"b c",null]}' ],
	[ '{"value64":"AP8="}', "\0\xff" ], [ '{"value":""}', '' ], [ '{"value":true,"ttl":null}', 'true' ],
) {
	my ($body, $value) = @$case;
	is(ask('PUT', '/hello', $body), 204, "PUT $body");
	is($client->get('hello')->{value}, $value, '... is the value');
	is(ask('GET', '/hello'), length $value ? "200 $value" : 200, '... and comes back');
}
is(ask('PUT', '/a%2Fb/c?ack=local', '{"value":1,"ttl":100}'), 204, 'a key with slashes, options, and a TTL');
my $ttl = $client->get('a/b/c')->{ttl};
ok($ttl > 50_000 && $ttl <= 100_000, '... in seconds');
is(ask('PUT', '/hello', '{"value":2}', 'If-None-Match: *'), 412, 'a condition');
is(ask('DELETE', '/hello'), 204, 'DELETE');
is(ask('GET', '/hello'), 404, '... and it is gone');

# 2. What is almost right stores nothing.
is(ask('PUT', '/x', $_), 400, "PUT $_")
	for 'world', '', '"world"', '{"val":"x"}', '{"value":"x"', '{"value":"x"} y', '{"value":null}', '{}', '{"ttl":5}',
	'{"value":1,"value":2}', '{"value":1,"ttl":0}', '{"value":1,"ttl":-1}', '{"value":1,"ttl":1.5}',
	'{"value":1,"ttl":"5s"}', '{"value":1,"ttl":99999999999999}', '{"value64":"?"}', "{\"value\":\"\xff\"}",
	'[' x 500;
is(ask('PUT', '/x?ttl=5s', '{"value":1,"ttl":5}'), 400, 'two TTLs');
is(Kvd::Http->new($node->port)->ask(PUT => '/x', body => '{"value":"' . 'x' x 1100 . '"}')->{code}, 413, 'too large');
is(ask('POST', '/x', '{"value":1}'), 405, 'POST');
is($client->get('x')->{status}, 'NOT_FOUND', 'nothing was stored');

# 3. Pages come first.
$client->put($_, 'key') for qw(livez metrics v1/x);
is(Kvd::Http->new($node->port)->ask(GET => '/livez')->{body}, "ok\n", 'a page');
like(ask('GET', '/metrics'), qr/^# HELP/m, '... and another');
is(ask('PUT', '/metrics', '{"value":1}'), 405, 'a page can not be overwritten');
is(ask('PUT', '/v1/x', '{"value":1}'), 404, 'v1/ is kept for what may come');
is(ask('GET', "/v1/kv/$_"), '200 key', "/v1/kv/$_ is the key") for qw(livez metrics v1/x);
is($node->stop, 0, 'stop');

done_testing;
