#!/usr/bin/perl
#
# ways_in.t - collections as kvctl, libkv and HTTP show them: get, scan, watch, history, calls, dump and load.
#
# Why so: these clients know strings, and must never take a collection's head for one. A dump is right only if a load
# gives the same again, so it is compared by Redis' commands, with lines and pages that a large collection exceeds.
#
use strict;
use warnings;
use Test::More;
use JSON::PP;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Http;
use Kvd::Proto qw(:all);
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Shards;

my $node = Kvd::Test->new('main')->init->start;
my $redis = Kvd::Redis->new($node->port);
fill_samples($redis, 6000);
must($redis, [qw(RPUSH q a b)]);
must($redis, [qw(RPUSH q c)], [qw(SET r text)], [ 'RPUSH', 'wide', map { $_ x 200_000 } 1 .. 4 ]);

# --- kvctl --------------------------------------------------------------------------------------------

for my $case (
	[ 'get q', 0, "a\nb\nc\n" ],
	[ 'get hash:small', 0, "name\tAda\nage\t36\n" ],
	[ '--format json get zset:small', 0, qr/\A\{"member":"d","score":"-inf"}\n\{"member":"b","score":-1.5}\n/ ],
	[ 'get stream:large', 0, qr/\A1-1\t\["n","1"\]\n3-0\t/ ],
	[ 'get list:large', 0, join '', map {"element $_\n"} 1 .. 6000 ],
	[ 'get q r', 4, qr/key "q": .*list of 3 elements/ ],
	[ 'scan --start q --end s', 0, "q\t(list, 3)\nr\ttext\n" ],
	[ '--format json scan q', 0, qq({"key":"q","value":null,"collection":"list","count":3}\n) ],
	[ 'scan q --keys', 0, "q\n" ],
	[ 'history q', 0, qr/\tput\t\t\(list, 3\)\n.*\(list, 2\)\n\z/ ],
	[ 'watch q --initial --count 1', 0, qr/\tput\tq\t\(list, 3\)\n/ ],
	[ 'verify hash:large', 0, "12000\n" ],
	[ 'verify r', 4, qr/is a string/ ],
	[ 'verify nothing', 1, qr/no such key/ ],
	[ 'redis LRANGE q 0 -1', 0, "a\nb\nc\n" ],
	[ 'redis HGETALL hash:small', 0, "name\tAda\nage\t36\n" ],
	[ '--format json redis ZRANGE zset:small 0 1 WITHSCORES', 0, qq([["d","-inf"],["b",-1.5]]\n) ],
	[ 'redis --database 2 LPUSH q other', 0, "1\n" ],
	[ 'redis LLEN q', 0, "3\n" ],
	[ 'redis BLPOP nothing 0', 1, qr/nil/ ],
	has_lua() ? [ 'redis EVAL return{redis.call(ARGV[1],KEYS[1]),{1}} 1 q LLEN', 0, "3\n[1]\n" ] : (),
	[ 'redis LLEN r', 4, qr/WRONGTYPE/ ],
	[ 'hgetall hash:small', 2, qr/so write: redis hgetall/ ],
	[ 'redis NOTHING', 4, qr/unknown command/ ],
	[ 'redis INFO server', 0, qr/^redis_version:7.4.7$/m ],
	(map { [ "redis $_", 4, qr/about a connection/ ] } 'SUBSCRIBE a', 'AUTH a b', 'SELECT 1', 'HELLO 2', 'KVD PASSED'),
	[ 'redis MULTI', 4, qr/needs its EXEC/ ],
	[ 'dump --database 0 --start h', 2, qr/key "hash:large": it is a hash.*--json.*--strings-only/ ],
	[ 'dump --database 0 --start q --end s --strings-only', 0, "r\ttext\n" ],
	[ 'dump --database 0 --json --prefix q', 0, qq({"key":"q","type":"list","elements":["a","b","c"]}\n) ],
	)
{
	my ($command, $code, $wanted) = @$case;
	my $r = $node->kvctl(split ' ', $command);
	my $said = $code == 0 ? $r->{out} : $r->{err};
	ok($r->{code} == $code && (ref $wanted ? $said =~ $wanted : $said eq $wanted), "kvctl $command")
		or diag "exit code $r->{code}: ", substr("$r->{err}$r->{out}", 0, 500);
}
my ($first_push) = $node->kvctl(qw(history q))->{out} =~ /^(\d+).*\n\z/m;
is($node->kvctl(qw(get q --at), $first_push)->{out}, "a\nb\n", 'kvctl get --at');
like($node->kvctl(qw(get q --with-version))->{err}, qr/leave out.*scan --with-version/, 'kvctl get --with-version');

# --- libkv --------------------------------------------------------------------------------------------

for my $case (
	[ 'hash:small', 'hash 2 (name,Ada,0,0-0) (age,36,0,0-0)' ],
	[ 'stream:large', qr/\Astream 598 \(,,0,1-1,n,1\) .* \(,,0,600-0,other,1,fields,2\)$/ ],
	[ 'zset:small', qr/\Azset 7 \(d,,-inf,0-0\) \(b,,-1.5,0-0\)/ ],
	[ 'r', 'WRONG_TYPE' ],
	[ 'nothing', 'NOT_FOUND' ],
	[ 'LLEN q', ' 3:3:3' ],
	[ 'MGET r nothing', ' 6[ 1:text:0 0::0 ]' ],
	[ 'XREAD COUNT 2 STREAMS stream:large 0',
		' 7[ 1:stream:large:0 6[ 6[ 1:1-1:0 6[ 1:n:0 1:1:0 ] ] 6[ 1:3-0:0 6[ 1:n:0 1:3:0 ] ] ] ]' ],
	[ 'HSCAN nothing 0', ' 6[ 1:0:0 6[ ] ]' ],
	[ 'GET q', 'WRONG_TYPE' ],
	)
{
	my ($words, $wanted) = @$case;
	like(run_command(kvd_bin('../test/kvcaller'), 'kv://127.0.0.1:' . $node->port, split ' ', $words)->{out},
		ref $wanted ? $wanted : qr/\A\Q$wanted\E$/, "libkv: $words");
}

# --- the binary protocol ------------------------------------------------------------------------------

my $c = $node->client;
is($c->call($CMD{SCAN}, scan_payload(start => 'q', end => 's'))->{status}, 'WRONG_TYPE',
	'a scan that knows no types stops at a collection');
my $calls = join '', map { Kvd::Redis::encoded(@$_) } [qw(SELECT 5)], ['MULTI'], [qw(INCR n)], ['EXEC'], [qw(LLEN n)];
like($c->call($CMD{CALL}, "\0" x 8 . $calls)->{payload}, qr/\A\+OK\r\n\+OK\r\n\+QUEUED\r\n\*1\r\n:1\r\n-WRONGTYPE/,
	'CALL runs several commands');
is($c->call($CMD{CALL}, "\0" x 8 . Kvd::Redis::encoded(qw(EXISTS n)))->{payload}, ":0\r\n",
	'... and keeps no database');
is($c->call($CMD{CALL}, "\0" x 8 . Kvd::Redis::encoded(qw(DEL r)) . $_)->{status}, 'BAD_REQUEST', 'a malformed CALL')
	for "PING\r\n", "*1\r\n\$4\r\nPI", "*0\r\n";
is($c->get('r')->{value}, 'text', '... runs nothing');

# --- HTTP ---------------------------------------------------------------------------------------------

sub http
{
	my ($server, $target, $body) = @_;
	my $r = Kvd::Http->new($server->port)
		->ask(defined $body ? 'POST' : 'GET', $target, body => $body, fields => ['Content-Type: application/json']);
	return wantarray ? ($r->{code}, $r->{body}) : decode_json($r->{body});
}

my $summary = qr/"collection":"list","count":3\b/;
for my $case (
	[ '/v1/kv/q', undef, 409, qr/list of 3 elements/ ],
	[ '/v1/scan?prefix=q', undef, 409, qr/WRONG_TYPE/ ],
	(map { [ $_, undef, 200, $summary ] } '/v1/scan?prefix=q&typed', '/v1/scan?prefix=q&preview=5', '/v1/keys?prefix=q',
		'/v1/history/q', '/v1/watch?key=q&initial&wait=10s', '/v1/watch?key=q&keys&initial&wait=10s'),
	[ '/v1/elements/q', undef, 200, qr/\A\{"key":"q","elements":\["a","b","c"\],$summary,"version":"\d+"}$/ ],
	[ "/v1/elements?key=q&at=$first_push", undef, 200, qr/\["a","b"\]/ ],
	[ '/v1/elements/hash:small', undef, 200, qr/\{"field":"age","value":"36"}.*"expires_ms":4000000000456/ ],
	[ '/v1/elements/r', undef, 409, qr/is a string/ ],
	[ '/v1/elements/nothing', undef, 404, qr/NOT_FOUND/ ],
	[ '/v1/elements/q?cursor=1', undef, 400, qr/not a cursor/ ],
	[ '/v1/call', '["HGETALL","hash:small"]', 200, qr/\A\{"result":\{"name":"Ada","age":"36"}}$/ ],
	[ '/v1/call', '["LINDEX","list:odd",1]', 200, qr/\A\{"result":\{"base64":"AP8NCg=="}}$/ ],
	[ '/v1/call', '["SISMEMBER","set:odd",{"base64":"AP8NCg=="}]', 200, qr/"result":1}/ ],
	[ '/v1/call?db=2', '["LPOP","q"]', 200, qr/"result":"other"/ ],
	[ '/v1/call', '["GET","nothing"]', 200, qr/"result":null/ ],
	[ '/v1/call', '["GET","q"]', 409, qr/WRONGTYPE/ ],
	(map { [ '/v1/call', $_, 400, qr/BAD_REQUEST/ ] } '', '[]', '["GET"]', '["GET",null]', '{"a":1}', '["QUIT"]'),
	)
{
	my ($target, $body, $code, $wanted) = @$case;
	my @got = http($node, $target, $body);
	ok($got[0] == $code && $got[1] =~ $wanted, "$target " . ($body // '')) or diag substr "@got", 0, 500;
}
is(Kvd::Http->new($node->port)->ask(POST => '/v1/call', body => '["DEL","r"]')->{code}, 400,
	'a call needs its Content-Type');

my ($next) = (http($node, '/v1/scan?start=hash:odd&limit=1&typed'))[1] =~ /"next":"(.*)"/;
like((http($node, '/v1/scan?cursor=' . $next =~ s/\+/%2B/gr))[1], qr/"hash:small","collection"/,
	'a cursor stays typed');
my $page = http($node, '/v1/elements/q?limit=2');
must($redis, [qw(LPOP q)], [qw(RPUSH q d)]);
is_deeply(http($node, "/v1/elements/q?cursor=$page->{next}")->{elements}, ['c'],
	'the next page is of the same snapshot');
my ($whole, $cursor, @paged) = (scalar http($node, '/v1/elements/stream:large'), '597.0.0');
for (; $cursor; $cursor = $page->{next}) {
	$page = http($node, "/v1/elements/stream:large?limit=1&cursor=$cursor");
	push @paged, @{ $page->{elements} };
}
is_deeply(\@paged, [ @{ $whole->{elements} }[ 597 .. $#{ $whole->{elements} } ] ], 'pages may end inside a group');

# --- dump and load ------------------------------------------------------------------------------------

my $file = test_dir() . '/all.json';
must($redis, map { [ 'PEXPIREAT', $_, '9223372036854775807' ] } qw(expiring q r));
is($node->kvctl('dump', $file, qw(--database 0))->{err}, '', 'a dump in JSON');
like(slurp($file), qr/^\{"key":"wide".*"more":true}\n\{"key":"wide","type":"list","from":2,/m,
	'... divides what is large');
my $shards = Kvd::Shards->new(2, max_value_size => '200000B')->start;    # just enough for an element of "wide"
my @nodes = $shards->nodes;
is($nodes[0]->kvctl('load', $file)->{err}, '', '... and is loaded into shards') for 1, 2;
same_contents([ map { $_->port } @nodes ], $node->port, '... which have the same then', deadlines => 0);
is($nodes[1]->kvctl('dump', $file)->{code}, 0, 'a dump of the shards');
must($redis, ['FLUSHALL']);
is($node->kvctl('load', $file)->{err}, '', '... is loaded');
same_contents($node->port, [ map { $_->port } @nodes ], '... and is the same, too', deadlines => 0);
is(http($_, '/v1/call', '["LLEN","wide"]')->{result}, 4, 'each shard forwards a call') for @nodes;
is(scalar @{ http($_, '/v1/elements/q?forward')->{elements} }, 3, '... and a request for elements') for @nodes;
for my $case ([ list => '"%s"' ], [ stream => '{"id":"1-1","fields":["f","%s"]}' ]) {
	my $record = sprintf qq({"key":"k","type":"$case->[0]","elements":[$case->[1]]}\n), 'x' x 200_001;
	like($nodes[0]->kvctl({ stdin => $record }, qw(load --json))->{err}, qr/exceeds maximum/,
		"max_value_size limits the elements of a $case->[0] that is loaded");
}
$_->stop for @nodes;

my $begun = qq({"key":"k","type":"list","elements":["a"],"more":true}\n);
for my $case (
	[ $begun, qr/ends inside a collection/ ],
	[ $begun . qq({"key":"s","value":"v"}\n), qr/lacks "from"/ ],
	[ $begun . qq({"key":"k","type":"list","from":2,"elements":["c"]}\n),
		qr/key "k".*list of 2 elements, but the key has 1/ ],
	[ qq({"key":"timed","type":"hash","elements":[{"field":"a","value":"1","expires_ms":4000000000000}]}\n)
		. qq({"key":"k","type":"hash","elements":[{"field":"a","value":"1"}],"more":true}\n)
		. qq({"key":"k","type":"hash","from":2,"elements":[{"field":"c","value":"1"}]}\n),
		qr/key "k".*hash of 2 elements, but the key has 1/ ],
	[ qq({"key":"k","type":"set","elements":["a","a"]}), qr/key "k".*comes twice/ ],
	[ qq({"key":"k","type":"hash","elements":[{"member":"a","score":1}]}), qr/does not fit the type hash/ ],
	[ qq({"key":"k","type":"hash","elements":[{"field":"a"}]}), qr/:1: an element lacks a member/ ],
	[ qq({"key":"k","type":"queue","elements":[]}), qr/the type has to be/ ],
	[ qq({"key":"k","elements":["a"]}), qr/"type" and "elements"/ ],
	[ qq({"key":"k","collection":"list","count":3}), qr/lacks its elements/ ],
	)
{
	my $r = $node->kvctl({ stdin => $case->[0] }, qw(load --json));
	ok($r->{code} >= 2 && $r->{err} =~ $case->[1], "load refuses: $case->[1]") or diag $r->{err};
}

$node->stop;
done_testing;
