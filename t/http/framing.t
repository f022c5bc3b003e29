#!/usr/bin/perl
#
# framing.t - every kind of answer ends where a strict client, curl and nginx expect it.
#
# Why so: an answer without a length looks right to a lenient client, and makes a real one wait until the server closes
# the connection. So each status code goes to three readers, on connections that the server keeps open for ever.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Http;
use Kvd::Nginx;

my $node = Kvd::Test->new('main')->init(http_idle_timeout => 0, max_value_size => '1kB')->start;
my $json = 'Content-Type: application/json';

# Code, body, method, target, request body, request fields. K stands for a key that is new for each reader.
my @requests = (
	[ 201, qr/\A\z/, PUT => '/v1/kv/K', 'me', 'If-None-Match: *' ],
	[ 412, qr/CONDITION_FAILED/, PUT => '/v1/kv/K', 'you', 'If-None-Match: *' ],
	[ 201, qr/\A\z/, PUT => '/K-short', '{"value":1}', 'If-None-Match: *' ],
	[ 200, qr/\Ame\z/, GET => '/v1/kv/K' ],
	[ 304, qr/\A\z/, GET => '/v1/kv/K', undef, 'If-None-Match: *' ],
	[ 204, qr/\A\z/, PUT => '/v1/kv/K', '' ],
	[ 200, qr/\A\z/, GET => '/v1/kv/K' ],
	[ 200, qr/\A5\z/, POST => '/v1/kv/K-n?incr=5', '' ],
	[ 200, qr/\A(?:\{"key".*\n){3}\{"end":true\}\n\z/, GET => '/v1/scan?prefix=K' ],
	[ 200, qr/"done":true/, POST => '/v1/txn', '{"then":[{"get":"K"}]}', $json ],
	[ 412, qr/"done":false/, POST => '/v1/txn', '{"if":[{"key":"K","absent":true}]}', $json ],
	[ 204, qr/\A\z/, DELETE => '/v1/kv/K' ],
	[ 204, qr/\A\z/, DELETE => '/v1/scan?prefix=K' ],
	[ 404, qr/NOT_FOUND/, GET => '/v1/kv/K' ],
	[ 400, qr/not an option/, GET => '/v1/kv/K?what' ],
	[ 405, qr/takes POST/, GET => '/v1/txn' ],
	[ 200, qr/"figures"/, GET => '/v1/status' ],
	[ 200, qr/"writable"/, GET => '/v1/settings' ],
	[ 200, qr/^# HELP/m, GET => '/metrics' ],
	[ 200, qr/<html/, GET => '/', undef, 'Accept: text/html' ],
	[ 413, qr/VALUE_TOO_LARGE/, PUT => '/v1/kv/K', 'x' x 2000 ],
);

sub try_all
{
	my ($reader, $ask) = @_;
	for (@requests) {
		my ($code, $body, @request) = map { defined && !ref ? s/\bK\b/$reader/gr : $_ } @$_;
		my $r = eval { $ask->(@request) } || { code => $@, body => '' };
		is($r->{code}, $code, "$reader: $request[0] $request[1]");
		like($r->{body}, $body, '... and its body');
	}
	return;
}

sub on_one_connection
{
	my $http = Kvd::Http->new($_[0]);
	return sub {
		my ($method, $target, $body, @fields) = @_;
		$http->ask($method, $target, body => $body, fields => \@fields);
	};
}

try_all('strict', on_one_connection($node->port));

SKIP: {
	skip 'no curl here', 1 if !grep { -x "$_/curl" } split /:/, $ENV{PATH};
	try_all('curl', sub {
		my ($method, $target, $body, @fields) = @_;
		my $r = run_command(qw(curl -sS --noproxy * --max-time 20 -w %{http_code} -X), $method,
			(map { ('-H', $_) } @fields), (defined $body ? ('--data-binary', $body) : ()),
			'http://127.0.0.1:' . $node->port . $target);
		die $r->{err} if $r->{code} != 0;
		return { body => substr($r->{out}, 0, -3), code => substr($r->{out}, -3) };
	});
}

SKIP: {
	skip 'no nginx here', 1 if !Kvd::Nginx->program;
	my $nginx = Kvd::Nginx->start('location / { proxy_pass http://127.0.0.1:' . $node->port
			. '; proxy_http_version 1.1; proxy_set_header Connection ""; proxy_read_timeout 20s; }');
	try_all('nginx', on_one_connection($nginx->port));
	unlike($nginx->errors, qr/upstream (?:sent|timed out|prematurely)/, 'nginx finds no fault in the answers');
}

done_testing;
