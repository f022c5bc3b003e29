#!/usr/bin/perl
#
# hot_keys.t - the sample of hot keys sees all protocols, and shows each user only what it may read.
#
# Why so: the name of a key is data. And an estimate is of use only if it is near the truth, also under a rhythm.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use JSON::PP;
use MIME::Base64;
use Kvd::Browser;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Pool;
use Kvd::Redis;
use Kvd::Terminal;
use Kvd::Test;

my $node = do {
	delete local $ENV{KVD_TEST_PATHS};
	Kvd::Test->new('main')->init(pool_backends => 0)->start;
};
wait_for_etcd_api($node);

sub redis { return Kvd::Redis->new($node->port) }
sub http { return Kvd::Http->new($node->port) }
sub hot { return @{ decode_json(http()->ask(GET => '/v1/hotkeys?limit=512', @_)->{body})->{keys} } }
sub counts { return join ',', map {"$_->{db}:$_->{reads}/$_->{writes}"} grep { $_->{key} eq $_[0] } hot() }

SKIP: {
	skip 'there are no pseudo terminals', 2 if !has_terminal();
	is(on_terminal({}, kvd_bin('kvctl'), '-p', $node->port, qw(put typed v))->{code}, 0, 'kvctl runs on a terminal');
	is(join(' ', map { $_->{key} } hot()), 'typed', 'it reads no key to learn whether it must log in');
}

say_why('a quiet connection has each access counted');
my ($redis, $binary, $etcd) = (redis(), $node->client, Kvd::Etcd->new($node->port));
$redis->ask([qw(SET r v)], [qw(GET r)], [qw(GET r)], [qw(MGET r none)], [qw(SELECT 3)], [qw(GET r)]);
is(counts('r'), '0:3/1,3:1/0', 'Redis, by database');
$redis->call(HSET => 'hash', $_, 1) for 1, 2;
$redis->call(qw(HGET hash 1));
is(counts('hash'), '3:3/2', 'a collection');
$binary->put('b', 'v');
$binary->get('b') for 1, 2;
is(counts('b'), '0:2/1', 'the binary protocol');
http()->ask(@$_) for [ PUT => '/v1/kv/h', body => 'v' ], [ GET => '/v1/kv/h' ], [ DELETE => '/v1/kv/h' ];
is(counts('h'), '0:1/2', 'HTTP');
$etcd->put('e', 'v');
$etcd->get('e') for 1, 2;
is(counts('e'), '0:2/1', "etcd's API");
is(join(' ', map { redis()->call(qw(OBJECT FREQ), $_) // 'nil' } qw(r r none)), '4 4 nil', 'OBJECT FREQ is no access');

say_why('a busy one is sampled');
$redis = redis();
$redis->call(qw(MSET a:hot v b:warm v));
for my $round (1 .. 200) {
	$redis->call('MGET', map { (('a:hot') x 2, 'b:warm', "cold:$round:$_") } 1 .. 250);
	$redis->call('EXISTS', ('a:hot') x 250);
}
my @hot = hot();
is("$hot[0]{key} $hot[1]{key}", 'a:hot b:warm', 'the hottest come first, among 50,000 others');
cmp_ok(abs($hot[0]{reads} / 150_000 - 1), '<', 0.3, "$hot[0]{reads} is near 150,000");
cmp_ok(abs($hot[1]{reads} / 50_000 - 1), '<', 0.5, "$hot[1]{reads} is near 50,000");
is(join(' ', grep { $_ != 1 } map { $_->{key} =~ /\Acold:/ ? $_->{reads} : () } @hot), '',
	'a key that was read once does not look hot');
like($node->kvctl(qw(--format json hotkeys --limit 1))->{out},
	qr/\A\{"key":"a:hot","db":0,"reads":\d+,"writes":\d+\}\n\z/, 'kvctl hotkeys');
isnt($node->kvctl(qw(hotkeys --limit 513))->{code}, 0, 'more than the sample has are refused');
is(http()->ask(GET => '/v1/hotkeys?limit=0')->{code}, 400, '... and so are none');
SKIP: {
	skip 'redis-cli is not installed', 1 if !program_path('redis-cli');
	like(run_command(qw(redis-cli --hotkeys -p), $node->port)->{out},
		qr/counter: \d{5,}\tkeyname: "?a:hot.*\n.*counter: \d{5,}\tkeyname: "?b:warm/, 'redis-cli --hotkeys');
}

say_why('permissions');
my %login = map { ($_->[0] => add_user($node, @$_)) } [qw(ann a:=r)], [qw(pen a:=w)], [qw(eye --monitor)];
sub as { return (fields => [ 'Authorization: Basic ' . encode_base64(join(':', @{ $login{ $_[0] } }[ 1, 2 ]), '') ]) }
is(join(' ', map { $_->{key} } hot(as('ann'))), 'a:hot', 'a user sees the keys that it may read');
is(scalar hot(as($_)), 0, "$_ may read none, and sees none") for qw(pen eye);
my $ann = redis();
$ann->call(@{ $login{ann} });
is(scalar @{ $ann->call(qw(KVD HOTKEYS)) }, 1, 'KVD HOTKEYS, too');
like(($ann->ask([qw(OBJECT FREQ b:warm)]))[0], qr/\A-NOPERM/, 'OBJECT FREQ needs the permission');
$ann->ask([qw(GET forbidden)], [qw(MGET forbidden forbidden)], [qw(SET forbidden v)]);
is(counts('forbidden'), '', 'a refused access does not count');

say_why('the console');
SKIP: {
	my $missing = Kvd::Browser->missing;
	skip $missing, 4 if $missing;
	my $page = Kvd::Browser->new;
	my $shows = sub { my ($part, $text) = @_; poll_until(sub { $page->text($part) =~ $text }, 60, "$text in $part") };
	$redis->call('EXISTS', ('a:hot', 'a:hot', '<img src=x>') x 10_000);
	$ann->call(qw(CLIENT SETINFO LIB-NAME <i>lib</i>));
	$page->visit('http://localhost:' . $node->port . '/#/clients');
	ok($shows->('#hot-list tr', qr/\Aa:hot\s+0\s+about [\d,]+.*<img src=x>/s), 'hot keys are text');
	ok($shows->('#connection-list tr', qr/\bann\s+redis\s+<i>lib<\/i>\s+client\|setinfo\s+a request/),
		'connections are text');
	$page->run('window.confirm = () => true');
	$page->click('button[aria-label*=":' . $ann->socket->sockport . ' "]');
	ok(is_closed($ann) && $shows->('#connection-result', qr/was ended/), 'End ends a connection');
	is_deeply([ $page->complaints ], [], 'the browser has no complaint');
	$page->quit;
}

done_testing();
