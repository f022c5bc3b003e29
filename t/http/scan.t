#!/usr/bin/perl
#
# scan.t - ranges over HTTP: all of one moment, in pages of any size, or an answer that visibly breaks off.
#
# Why so: whoever copies a range believes that it is all there was. So an answer that was cut must not look like a whole
# one, and what others write meanwhile must not be half in it. A client that stops reading must not stop the server from
# throwing old versions away. And an empty variable in a script must not delete everything.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use MIME::Base64;
use Kvd::Test;
use Kvd::Cluster;
use Kvd::Http;
use Kvd::Redis;

my $node = Kvd::Test->new('main')->init(snapshot_retention => '1h')->start;
my $client = $node->client;
my $http = Kvd::Http->new($node->port);

# An answer's lines as data, without the last one, which becomes `last`.
sub scan
{
	my ($query, %o) = @_;
	my $r = ($o{on} || $http)->ask(GET => "/v1/scan?$query");
	return $r if $r->{code} != 200;
	my @lines = map { decode_json($_) } split /\n/, $r->{body};
	my $last = pop @lines;
	return { %$r, lines => \@lines, last => $last, keys => join ' ', map { $_->{key} // '?' } @lines };
}

# 1. What is there, as it is.
my $bytes = join '', map {chr} 0 .. 255;
$client->put("k$_", "v$_") for 1 .. 9;
my $deadline = (time + 3600) * 1000;
$client->put('t', "\"ä\\\n\x7f", ttl => 3_600_000);
$client->put("\xff\0", $bytes);
my $r = scan('');
is($r->{keys}, 'k1 k2 k3 k4 k5 k6 k7 k8 k9 t ?', 'all keys in order');
is_deeply($r->{last}, { end => JSON::PP::true }, '... and the last line says that this was all');
is($r->{whole} && $r->{field}{'content-type'}, 'application/x-ndjson', '... in chunks, of lines');
is($r->{lines}[0]{value}, 'v1', 'a value');
is($r->{lines}[0]{version}, $client->get('k1')->{version}, '... its version');
is($r->{lines}[0]{expires_ms}, undef, '... no deadline');
is($r->{lines}[9]{value}, do { use utf8; "\"ä\\\n\x7f" }, 'text with characters that JSON escapes');
cmp_ok(abs($r->{lines}[9]{expires_ms} - $deadline), '<', 600_000, '... its deadline');
is(decode_base64($r->{lines}[10]{key64}), "\xff\0", 'a key that is no text');
is(decode_base64($r->{lines}[10]{value64}), $bytes, '... and such a value');
is(scan($_->[0])->{keys}, $_->[1], "?$_->[0]")
	for [ 'prefix=k', 'k1 k2 k3 k4 k5 k6 k7 k8 k9' ], [ 'start=k3&end=k5', 'k3 k4' ], [ 'start=k8', 'k8 k9 t ?' ],
	[ 'end=k2', 'k1' ], [ 'prefix=%ff', '?' ], [ 'prefix=k&reverse', 'k9 k8 k7 k6 k5 k4 k3 k2 k1' ],
	[ 'start=k5&end=k3', '' ], [ 'prefix=x', '' ], [ 'start=k8&freshness=local', 'k8 k9 t ?' ];
is(join(' ', sort keys %{ scan('prefix=t&keys')->{lines}[0] }), 'expires_ms key version', 'keys without values');
$client->put('t2', 'ä' x 3000);
is($client->checkpoint->{status}, 'OK', 'a large value lies apart from its key');
my ($small, $large) = @{ scan('prefix=t&preview=2')->{lines} };
is_deeply([ @$small{qw(size value)} ], [ 6, '"' ], 'the beginning of a value, without a part of a character');
is_deeply([ @$large{qw(size value)} ], [ 6000, undef ], '... and the size of one that would have to be read');
$client->delete('t2');
$r = $http->ask(HEAD => '/v1/scan');
is("$r->{code} $r->{field}{'transfer-encoding'}", '200 chunked', 'HEAD');
my $old = Kvd::Http->new($node->port)->send_bytes("GET /v1/scan?prefix=t&keys HTTP/1.0\r\n\r\n");
$r = $old->head;
is($r->{field}{'transfer-encoding'}, undef, 'HTTP/1.0 has no chunks');
like(do { local $/; readline $old->socket }, qr/\A\{"key":"t".*\}\n\{"end":true\}\n\z/, '... but the last line');

# 2. Pages: a cursor is all that is needed, and goes on at the same moment.
for my $how ('prefix=k', 'prefix=k&reverse', 'prefix=k&keys') {
	my $all = scan($how);
	my $page = scan("$how&limit=4");
	my @lines = @{ $page->{lines} };
	$client->put("k$_", 'later') for 0, 4, 7;
	$client->delete('k5');
	my $pages = 1;
	while (my $next = $page->{last}{next}) {
		$next =~ s/([^\w])/sprintf '%%%02X', ord $1/ge if $pages % 2;
		$page = scan("cursor=$next" . ($pages % 2 ? "&$how" : ''));
		push @lines, @{ $page->{lines} };
		$pages++;
	}
	is($pages, 3, "$how in pages of four");
	is_deeply(\@lines, $all->{lines}, '... is what it was when the first one was read');
	$client->put("k$_", "v$_") for 1 .. 9;
	$client->delete('k0');
}
my $next = scan('prefix=k&limit=1')->{last}{next};
is(scan("cursor=$next&$_")->{code}, 400, "a cursor of another range: $_") for 'prefix=t', 'end=k2', 'reverse';
is(scan("cursor=$_")->{code}, 400, "no cursor: '$_'") for '', 'x', 'AAAA', substr $next, 0, 8;
is(scan($_)->{code}, 400, "?$_")
	for 'limit=0', 'limit=x', 'prefix', 'prefix=a&start=b', 'reverse=2', 'ttl=5s', 'prefix=a&prefix=b', 'prefix=%0';
# A cursor has to fit into a request: behind a longer key the page goes on.
$client->put("long$_" . 'x' x 20_000, $_) for 1 .. 3;
$client->put('longer', 'the end');
$r = scan('prefix=long&limit=1');
is(scalar @{ $r->{lines} }, 3, 'a page that ends at the next short key');
is(scan("cursor=$r->{last}{next}")->{keys}, 'longer', '... from where it goes on');
$client->drop_range('long', 'lonh');

# 3. One moment, however slowly it is read, and nothing is held for that.
my ($n, $size) = (70, 100_000); # more than sockets keep
$client->put(sprintf('big%03d', $_), chr(97 + $_ % 26) x $size) for 1 .. $n;
my $slow = Kvd::Http->new($node->port, receive_buffer => 4096);
$slow->send_request(GET => '/v1/scan?prefix=big');
my $answer = $slow->head;
is($answer->{code}, 200, 'a large range begins');
$r = $http->ask(DELETE => '/v1/scan?prefix=big');
is($r->{code}, 204, 'it is deleted while it is read');
is(scan('prefix=big')->{keys}, '', '... all of it');
is(scan('prefix=k')->{keys}, 'k1 k2 k3 k4 k5 k6 k7 k8 k9', '... and nothing else');
poll_until(sub {
	$client->put('other', 1);
	my $s = $client->stats;
	return $s->{'snapshot.oldest_pin'} >= $s->{'log.applied'};
}, 60, 'a moment without a pin');
pass('who reads slowly holds no pin');
$slow->body($answer);
my @lines = split /\n/, $answer->{body};
ok($answer->{whole} && @{ $answer->{chunks} } > 10, 'it comes to its end, in many pages');
is(pop @lines, '{"end":true}', '... and says so');
is(scalar @lines, $n, '... with all entries');
my $wrong = grep {
	my ($key, $letter) = (sprintf('big%03d', $_), chr(97 + $_ % 26));
	index($lines[$_ - 1], "{\"key\":\"$key\",\"value\":\"" . $letter x $size . '"') != 0;
} 1 .. $n;
is($wrong, 0, '... as they were');

# 4. Too late: a cursor is refused, an answer under way breaks off.
$client->put(sprintf('big%03d', $_), 'x' x $size) for 1 .. $n;
$next = scan('prefix=k&limit=1')->{last}{next};
$slow = Kvd::Http->new($node->port, receive_buffer => 4096);
$slow->send_request(GET => '/v1/scan?prefix=big');
$answer = $slow->head;
$node->append_conf(snapshot_retention => 0);
is($client->config('reload')->{status}, 'OK', 'no old versions are kept any more');
$r = poll_until(sub {
	$client->put('other', 1);
	my $now = scan("cursor=$next");
	return $now->{code} != 200 && $now;
}, 60, 'a cursor to be too old');
is($r->{code}, 410, 'a cursor that is too old');
like($r->{body}, qr/SNAPSHOT_GONE/, '... and why');
$slow->body($answer);
ok(!$answer->{whole}, 'an answer that can not go on has no last chunk');
unlike($answer->{body}, qr/"(?:end|next)":/, '... and no last line');
is(scan('prefix=k&limit=1')->{code}, 200, 'a new scan');

# A collection that comes after the first chunk is too late for the code 409.
my $redis = Kvd::Redis->new($node->port);
$redis->ask((map { [ 'SET', "mixed1$_", 'x' x 1000 ] } 1 .. 500), [qw(RPUSH mixed2 x)]);
$r = Kvd::Http->new($node->port)->ask(GET => '/v1/scan?prefix=mixed');
like((split /\n/, $r->{body} // '')[-1], qr/^\{"error":"WRONG_TYPE"/, 'a scan that breaks off says why');
ok(!$r->{whole}, '... and is no whole answer');
undef $redis;

# 5. Deleting a range.
is($http->ask(DELETE => "/v1/scan$_->[0]", fields => $_->[1])->{code}, 400, "DELETE /v1/scan$_->[0]")
	for [ '', [] ], [ '?prefix=', [] ], [ '?start=&end=', [] ], [ '?start=b&end=a', [] ], [ '?prefix=k&limit=1', [] ],
	[ '?prefix=k', ['If-Match: *'] ];
is(scan('prefix=k')->{keys}, 'k1 k2 k3 k4 k5 k6 k7 k8 k9', 'nothing is deleted by these');
is($http->ask(DELETE => '/v1/scan?start=k2&end=k9')->{code}, 204, 'from one key to another');
is(scan('prefix=k')->{keys}, 'k1 k9', '... without the last');
is($http->ask(DELETE => '/v1/scan?start=%00')->{code}, 204, 'everything, if one says so');
is(scan('')->{keys}, '', '... is gone');
is($http->ask(POST => '/v1/scan')->{code}, 405, 'POST');
is($node->stop, 0, 'stop');

# 6. A cluster: what is committed below a moment is the same on all nodes, so any of them goes on.
my $cluster = Kvd::Cluster->new(nodes => 2, proxy => 0)->start;
my $leader = $cluster->wait_leader;
my ($follower) = grep { $_ != $leader } $cluster->nodes;
$client = $leader->client;
$client->put("k$_", 1) for 1 .. 4;
$next = scan('limit=2', on => Kvd::Http->new($leader->port))->{last}{next};
$client->put('k3', 2);
my $there = Kvd::Http->new($follower->port);
$r = scan("cursor=$next", on => $there);
is($r->{lines} ? $r->{lines}[0]{value} : $r->{body}, 1, 'a follower goes on at the same moment');
is(scan('limit=2', on => $there)->{code}, 307, '... but does not begin');
is(scan('freshness=local&start=k4', on => $there)->{code}, 200, '... unless it may be behind');
is($there->ask(DELETE => '/v1/scan?prefix=k')->{code}, 307, 'nor does it delete');
$client->close;
$cluster->stop_node($_) for $cluster->nodes;

done_testing;
