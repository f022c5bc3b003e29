#!/usr/bin/perl
#
# keys.t - a collection is a key like any other, and no string: in all protocols, and wherever its head is stored.
#
# Why so: the head of a collection is an ordinary entry with one more bit. If any path drops that bit or ignores it, a
# client gets the head's bytes as a value, or changes them. So each path is tried while the head is in the tail of the
# log, in a memtable, in a table and in a value file.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Http;
use Kvd::Leases;
use Kvd::Parts;
use Kvd::Proto qw(:all);
use Kvd::Redis;
use Kvd::Test;
use Kvd::Watch;

use constant WRONG => "-WRONGTYPE Operation against a key holding the wrong kind of value\r\n";

$ENV{KVD_TEST_TYPE_LIMITS} = '4,64,64,4,8';
my $node = Kvd::Test->new('main')->init(blob_threshold => '16B')->start;
my ($c, $r) = ($node->client, Kvd::Redis->new($node->port));
my %SIZE = (small => 2, large => 30);
my @KEYS = map { my $type = $_; map { [ "$type:$_", $type, $SIZE{$_} ] } sort keys %SIZE } @TYPES;

sub fill_all { fill($r, @$_[ 1, 0, 2 ]) for @KEYS; return }
sub all_intact
{
	my ($what, $name) = @_;
	is_deeply([ map { contents($r, $name ? $name->($_->[0]) : $_->[0]) } @KEYS ],
		[ map { expected(@$_[ 1, 2 ]) } @KEYS ], $what);
	return;
}

sub refused_everywhere
{
	my ($key) = @_;
	my @requests = map { my ($name, @rest) = split; [ $name, $key, @rest ] } 'GET', 'GET', 'STRLEN', 'GETDEL', 'GETEX',
		'GETSET x', 'SET x GET', 'APPEND x', 'SETRANGE 0 x', 'GETRANGE 0 -1', 'INCR', 'DECRBY 2', 'INCRBYFLOAT 1',
		'SETBIT 0 1', 'GETBIT 0', 'BITCOUNT', 'BITPOS 1', 'BITFIELD SET u8 0 1', 'BITFIELD_RO GET u8 0';
	push @requests, [ 'BITOP', 'OR', 'bits', $key ];
	is_deeply([ $r->ask(@requests) ], [ (WRONG) x @requests ], 'commands on strings');
	is_deeply([ elements(($r->ask(['MULTI'], @requests, [qw(SET after 1)], ['EXEC']))[-1]) ],
		[ (WRONG) x @requests, "+OK\r\n" ], '... also in MULTI, which goes on');
	is_deeply($r->call('MGET', $key, 'after'), [ undef, 1 ], 'MGET gives nil');
	is_deeply(value_of(($r->ask(['MULTI'], [ 'MGET', $key, 'after' ], ['EXEC']))[-1]), [ [ undef, 1 ] ],
		'... in MULTI');
	like($r->call('LCS', 'after', $key), qr/^ERR The specified keys must contain string values/, 'LCS');

	my $session = $c->session_open->{session};
	$c->request($CMD{GET}, get_payload($_)) for $key, $key;
	my @answers = ($c->receive, $c->receive, $c->get($key), $c->mget([ 'after', $key ]), $c->incr($key, 1),
		$c->incr($key, 1, stamp => [ $session, 1, 0 ]), $c->put($key, 'x', if => 'value', expect => 'x'),
		$c->scan(start => $key, end => "$key\0"));
	is_deeply([ map { $_->{status} } @answers ], [ ('WRONG_TYPE') x @answers ], 'the binary protocol');
	like($c->get($key)->{text}, qr/^this key is a list of 30 elements/, '... says what the key is');
	is(Kvd::Http->new($node->port)->ask(GET => "/v1/kv/$key")->{code}, 409, 'HTTP');
	return;
}

fill_all();
subtest 'in a memtable' => sub { refused_everywhere('list:large') };
is($r->call('EXPIRE', $_->[0], 1000), 1, "EXPIRE of $_->[0]") for @KEYS[ 0, 1 ];
$c->checkpoint;
is($r->call('EXPIRE', 'list:large', 1000), 1, 'a new deadline for a head in a value file');
subtest 'with the value of an older version' => sub { refused_everywhere('list:large') };
$c->checkpoint(compact => 1);
($c, $r) = ($node->restart->client, Kvd::Redis->new($node->port));
subtest 'in a table' => sub { refused_everywhere('list:large') };
all_intact('nothing has changed them');
is_deeply([ map { value_of($_) } $r->ask([qw(RPUSH t a)], [qw(PERSIST t)], [qw(EXPIRE t 100 NX)], [qw(RPUSH t b)],
	[qw(EXPIREAT t 4000000000)], [qw(RPUSH t c)], [qw(INCR t)], [qw(APPEND t x)], [qw(EXPIRETIME t)], [qw(DEL t)]) ],
	[ 1, 0, 1, 2, 1, 3, (substr WRONG, 1, -2) x 2, 4_000_000_000, 1 ], 'in the tail of the log');

subtest 'no client sees a head or a part' => sub {
	my $w = Kvd::Watch->start($node->client, prefix => '', previous => 1);
	fill($r, 'list', 'w', 30);
	$r->call('RPUSH', 'w', 'x');
	$r->call('EXPIRE', 'w', 100);
	$r->call('SET', 'w', 'plain');
	my @events = map { @{ $w->change->{events} } } 1 .. 4;
	is_deeply([ map {"$_->{key}=$_->{value}"} @events ], [qw(w= w= w= w=plain)], 'events');
	is_deeply([ map { $_->{previous}{value} } @events[ 1 .. 3 ] ], [ '', '', '' ], '... and previous values');
	is(join(',', map { $_->{value} } @{ $c->history('w')->{events} }), 'plain,,,', 'history');
	$r->call(qw(DEL w after));
	is($c->count_all(start => '', unbounded => 1), scalar @KEYS, 'COUNT');
	is($r->call('DBSIZE'), scalar @KEYS, 'DBSIZE');
	$c->put('list:a', 'x');
	is($c->scan(start => 'list:', end => 'list;', limit => 1)->{status}, 'OK', 'a page that ends before a collection');
	$c->delete('list:a');
	my $typed = op(kind => 'put', key => 'forged', value => "\2\0\0");
	substr($typed, 2, 1) = chr 128;
	is($c->batch([$typed])->{status}, 'BAD_REQUEST', 'no client writes a head');
	like($r->call('KVD', 'VERSIONS', "\x81list:large"), qr/not an internal key/, '... or names a part');
};

subtest 'commands on any key' => sub {
	is_deeply([ map { $r->call('TYPE', $_->[0]) } @KEYS ], [ map { $_->[1] } @KEYS ], 'TYPE');
	$r->call(qw(SET plain 1));
	is_deeply([ sort @{ $r->call(qw(SCAN 0 COUNT 100 TYPE), $_)->[1] } ], [ "$_:large", "$_:small" ], "SCAN TYPE $_")
		for @TYPES;
	is_deeply($r->call(qw(SCAN 0 COUNT 100 TYPE string))->[1], ['plain'], 'SCAN TYPE string');
	is($r->call(qw(OBJECT ENCODING list:large)), 'listpack', 'OBJECT ENCODING');
	fill($r, 'hash', 'big', 2000);
	cmp_ok($r->call(qw(MEMORY USAGE big)), '>', 40_000, 'MEMORY USAGE has the parts');
	$r->call(RPUSH => headed => 'x' x 1_000_000, ('0123456789') x 10_000);
	cmp_ok($r->call(qw(MEMORY USAGE headed)), '<', 2_000_000, '... and one large element stands only for itself');
	$r->call(RPUSH => paired => map { ("id$_", 'x' x 2000) } 1 .. 800);
	cmp_ok(abs($r->call(qw(MEMORY USAGE paired)) - 1_600_000), '<', 500_000, '... and a pattern does not mislead it');
	$r->call(qw(DEL headed paired));
	cmp_ok($c->estimate(start => 'big', end => 'bih')->{bytes}, '>', 40_000, '... and so has ESTIMATE');
	cmp_ok($c->estimate(start => 'big', end => 'bih')->{keys}, '<', 100, '... for which they are no keys');

	$r->call('COPY', $_->[0], "c\0$_->[0]") for @KEYS;
	$r->call('RENAME', "c\0$_->[0]", "r$_->[0]") for @KEYS;
	all_intact('COPY and RENAME', sub {"r$_[0]"});
	fill($r, $_->[1], "r$_->[0]", 40, 31) for @KEYS;
	all_intact('... leave the original alone');
	is($r->call(qw(PEXPIRETIME rlist:large)), $r->call(qw(PEXPIRETIME list:large)), '... and keep the deadline');
	$r->call('MOVE', $_->[0], 1) for @KEYS;
	is($r->call('EXISTS', map { $_->[0] } @KEYS), 0, 'MOVE');
	is($r->call(qw(SWAPDB 0 1)), 'OK', 'SWAPDB');
	all_intact('... brings them back');

	my @answers = $r->ask(['MULTI'], [qw(RPUSH list:large x)], [qw(COPY list:large one)], [qw(RPOP list:large)],
		[qw(RENAME one two)], [qw(LPOP two)], [qw(LRANGE two -2 -1)], [qw(LLEN list:large)], ['EXEC']);
	is_deeply(value_of($answers[-1]), [ 31, 1, 'x', 'OK', 'e1', [qw(e30 x)], 30 ], 'a copy of a copy in MULTI');
	is($r->call(qw(RPOP two)) . contents($r, 'two'), 'x' . expected('list', 30, 2), '... is written so');
	all_intact('... and so is the original');

	$r->call(qw(WATCH hash:large));
	Kvd::Redis->new($node->port)->call(qw(HSET hash:large e7 other));
	is(($r->ask(['MULTI'], ['EXEC']))[-1], "*-1\r\n", 'WATCH sees a changed field');
	is($r->call(qw(SET set:large x)) . $r->call(qw(GET set:large)), 'OKx', 'SET replaces a collection');
	$r->call(qw(DEL zset:large));
	fill($r, 'zset', 'zset:large', 10);
	is(contents($r, 'zset:large'), expected('zset', 10), 'a new collection has nothing of the old one');
	like($r->call('RPUSH', 'k' x 16_385, 'x'), qr/^ERR the key of a collection has at most 16384/, 'a long key');
	like($r->call('RENAME', 'list:large', 'k' x 16_385), qr/^ERR the key of a collection/, '... also by RENAME');
	fill($r, 'list', "\0" x 16_384, 10);
	is(contents($r, "\0" x 16_384), expected('list', 10), 'the longest key');
};

subtest 'a key stays on its lease' => sub {
	my $leases = Kvd::Leases->new($node);
	my $id = $leases->grant('1h');
	$r->call('FLUSHALL');
	$leases->put('a', 'v', $id);
	$r->call(@$_) for [qw(RENAME a b)], [qw(COPY b c)], [qw(COPY b d)], [qw(MOVE d 1)], [qw(SWAPDB 0 1)];
	is($r->call('DBSIZE'), 1, 'RENAME, COPY, MOVE and SWAPDB');
	is($leases->revoke($id), 'OK', 'the lease ends');
	unlike($r->call('INFO', 'keyspace'), qr/keys=/, '... and takes all copies with it');
};

subtest 'CONFIG and INFO' => sub {
	$r->call(qw(HSET h a 1 b 2));
	is($r->call(qw(CONFIG SET hash-max-ziplist-entries 1 stream-node-max-bytes 2kb)), 'OK', 'parameters of encodings');
	my $other = Kvd::Redis->new($node->port);
	is_deeply($other->call(qw(CONFIG GET hash-max-listpack-entries stream-node-max-bytes)),
		[qw(hash-max-listpack-entries 1 stream-node-max-bytes 2048)], '... hold for all connections, under both names');
	is($other->call(qw(OBJECT ENCODING h)), 'hashtable', '... and steer OBJECT ENCODING');
	like($r->call(qw(CONFIG SET set-max-intset-entries -1)), qr/argument must be between 0 and/, 'a bad value');
	for my $case ([ '2M', 2_000_000 ], [ '16mb', 16_777_216 ]) {
		is($r->call(qw(CONFIG SET proto-max-bulk-len), $case->[0]), 'OK', "proto-max-bulk-len takes $case->[0]");
		is($r->call(qw(CONFIG GET proto-max-bulk-len))->[1], $case->[1], '... as Redis reads it');
	}
	like($r->call(qw(CONFIG SET proto-max-bulk-len -1)), qr/argument must be a memory value/, '... and only a size');
	$r->call(qw(CONFIG RESETSTAT));
	$r->ask([qw(GET a)], [qw(GET h)], [qw(GET b)], [qw(HLEN h)], ['NOSUCH']);
	is_deeply([ sort $r->call(qw(INFO commandstats errorstats)) =~ /^(\w+stat_\w+:\w+=\d+)/mg ],
		[qw(cmdstat_get:calls=3 cmdstat_hlen:calls=1 cmdstat_info:calls=1 errorstat_ERR:count=1
			errorstat_WRONGTYPE:count=1)], 'commandstats and errorstats');
	unlike($r->call('INFO'), qr/cmdstat_/, 'commandstats has to be asked for');
};
$node->stop;
is(run_command(kvd_bin('kvd'), '-D', $node->dir, '--check')->{code}, 0, 'kvd --check');
done_testing;
