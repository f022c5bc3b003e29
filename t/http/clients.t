#!/usr/bin/perl
#
# clients.t - HTTP as curl and Python speak it, through a follower, too.
#
# Why so: what a test says byte by byte is what its author thinks that clients do. These are the two that most people
# reach for first: they ask before they send a large body, keep connections, send bodies in chunks, and follow a
# redirect with or without what they were to send.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Cluster;

sub has { my ($program) = @_; return grep { -x "$_/$program" } split /:/, $ENV{PATH} }
plan skip_all => 'neither curl nor python3 here' if !has('curl') && !has('python3');

my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0)->start;
my $leader = $cluster->wait_leader;
my ($follower) = grep { $_ != $leader } $cluster->nodes;
my $client = $leader->client;
my ($to_leader, $to_follower) = map { 'http://localhost:' . $_->port } $leader, $follower;
my $large = join '', map {"line $_\r\n\0"} 1 .. 150_000;
my $file = test_dir() . '/large';
spew($file, $large);

SKIP: {
	skip 'no curl here', 1 if !has('curl');
	my $curl = sub {
		my $r = run_command('curl', '-sS', '--max-time', 60, @_);
		return $r->{code} == 0 ? $r->{out} : "curl ends with $r->{code}: $r->{err}";
	};
	is($curl->('-T', $file, "$to_leader/v1/kv/large"), '', 'curl -T');
	ok($client->get('large')->{value} eq $large, '... stores a file as it is');
	ok($curl->("$to_leader/v1/kv/large") eq $large, '... and reads it');
	my $verbose = run_command('curl', '-sSvL', '--max-time', 60, '-T', $file, "$to_follower/v1/kv/l%20l?ttl=1h");
	like($verbose->{err}, qr/^< HTTP\/1\.1 307 /m, 'a follower says where to go');
	unlike($verbose->{err}, qr/^< HTTP\/1\.1 100 .*^< HTTP\/1\.1 307 /ms, '... before it is sent anything');
	ok($client->get('l l')->{value} eq $large, '... and curl -L does all of it again');
	is($curl->('-L', '-X', 'PUT', '--data-binary', "a\nb", "$to_follower/v1/kv/l"), '', 'the same with a small body');
	is($client->get('l')->{value}, "a\nb", '... which is kept, too');
	is($curl->('-L', '-X', 'POST', "$to_follower/v1/kv/n?incr=5"), 5, 'a number, by the follower');
	for my $case ([ 'a//b%2Fc', 'a//b/c' ], [ '%00%25+', "\0%+" ], [ '?key=a/../b', 'a/../b' ]) {
		my ($path, $key) = @$case;
		my $url = "$to_leader/v1/kv" . ($path =~ /^\?/ ? '' : '/') . $path;
		is($curl->('-X', 'PUT', '-d', $path, $url) . $client->get($key)->{value}, $path, "PUT $path");
		is($curl->($url), $path, '... and GET');
	}
	like($curl->('-I', "$to_leader/v1/kv/l"), qr/^Content-Length: 3\r$/m, 'HEAD');
	my $twice = run_command('curl', '-sSv', '--max-time', 60, "$to_leader/v1/kv/l", "$to_leader/v1/kv/n");
	is($twice->{out}, "a\nb5", 'two requests');
	like($twice->{err}, qr/Re-using existing connection/, '... on one connection');
	like($curl->("$to_leader/v1/scan?prefix=l&keys"), qr/\A(?:\{"key":"l.*\}\n){3}\{"end":true\}\n\z/, 'a range');
}

SKIP: {
	skip 'no python3 here', 1 if !has('python3');
	my $script = <<'PYTHON';
import http.client, json, sys, urllib.error, urllib.request
leader, follower, file = sys.argv[1:]
c = http.client.HTTPConnection(leader.removeprefix('http://') if hasattr(str, 'removeprefix') else leader[7:])
def ask(method, path, body=None, headers={}):
    c.request(method, path, body, headers)
    r = c.getresponse()
    return r.status, r.read(), r
print('put', ask('PUT', '/v1/kv/p', b'\x00\xff')[0])
first = c.sock
status, body, r = ask('GET', '/v1/kv/p')
print('get', status, body == b'\x00\xff')
print('match', ask('PUT', '/v1/kv/p', b'2', {'If-Match': r.headers['ETag']})[0],
      ask('PUT', '/v1/kv/p', b'3', {'If-Match': r.headers['ETag']})[0])
print('file', ask('PUT', '/v1/kv/f', open(file, 'rb'))[0], ask('GET', '/v1/kv/f')[1] == open(file, 'rb').read())
print('chunks', ask('PUT', '/v1/kv/c', iter([b'a', b'', b'b' * 70000]))[0], len(ask('GET', '/v1/kv/c')[1]))
print('head', ask('HEAD', '/v1/kv/c')[0], 'delete', ask('DELETE', '/v1/kv/c')[0], ask('GET', '/v1/kv/c')[0])
print('kept', c.sock is first)
lines = [json.loads(l) for l in urllib.request.urlopen(leader + '/v1/scan?prefix=p')]
print('scan', lines[0]['value'], lines[-1])
print('follower', urllib.request.urlopen(follower + '/v1/kv/p').read())
try:
    urllib.request.urlopen(urllib.request.Request(follower + '/v1/kv/p', b'x', method='PUT'))
except urllib.error.HTTPError as e:
    print('redirect', e.code, e.headers['Location'].endswith('/v1/kv/p'))
PYTHON
	my $r = run_command({ timeout => 120 }, 'python3', '-c', $script, $to_leader, $to_follower, $file);
	is("$r->{out}$r->{err}", <<'END', 'Python: http.client and urllib');
put 204
get 200 True
match 204 412
file 204 True
chunks 204 70001
head 200 delete 204 404
kept True
scan 2 {'end': True}
follower b'2'
redirect 307 True
END
}
$client->close;
$cluster->stop_node($_) for $cluster->nodes;

done_testing;
