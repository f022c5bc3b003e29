#!/usr/bin/perl
#
# import_limits.t - the first pass of kvctl import knows each limit of kvd, and --skip-unsupported gets past each.
#
# Why so: an import that meets a limit while it stores leaves some keys behind, which do not even expire. Each limit has
# a key just beyond it, which must be listed, and most have one just within it, which the server must take.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Shards;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init(scripts => 'off')->start;
my $kvd = Kvd::Redis->new($node->port);
my $path = test_dir() . '/appendonly.aof';
use constant MIB => 2**20;

# The names are shown without their padding of dots.
sub names { return join ' ', sort map {s/\.+//r} @_ }

sub refuses
{
	my ($name, $nodes, $bytes, $refused, $taken) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @clients = map { Kvd::Redis->new($_->port) } @$nodes;
	my $said;
	must($_, ['FLUSHALL']) for @clients;
	spew($path, $bytes);
	for my $skips (0, 1) {
		my $r = $nodes->[0]->kvctl('import', $path, $skips ? '--skip-unsupported' : ());
		my @stored = @{ $clients[0]->call(qw(KEYS *)) };
		is_deeply([ !$r->{code}, names($r->{err} =~ /key "([^"]*)"/g), names(@stored) ],
			[ !!$skips, $refused, $skips ? $taken : '' ],
			$skips ? '... or leaves them out' : "$name: import lists the keys and stores nothing") or diag $r->{err};
		$said .= $r->{err};
	}
	return $said;
}

sub padded { return $_[0] . '.' x ($_[1] - length $_[0]) }
my ($long, $fits) = (sub { padded($_[0], 16385) }, sub { padded($_[0], 16384) });
my $list = "\1" . rdb_string('e');

# A stream without entries, whose group has one consumer.
sub stream { return "\0\0\0\0\1" . rdb_string($_[0]) . "\0\0\0\1" . rdb_string($_[1]) . "\0" x 9 }

refuses('a snapshot', [$node], rdb_file('REDIS0009', "\0", rdb_string($long->('string')), "\1v",
	(map { ("\1", rdb_string($_), $list) } $fits->('fits'), $long->('list')),
	"\x0f\5group", stream('g' x 1025, 'c'), "\x0f\10consumer", stream('g', 'c' x 1025),
	"\x0f\6stream", stream('g' x 1024, 'c' x 1024)), 'consumer group list', 'fits stream string');

refuses('names and offsets', [$node], commands([ 'INCR', $long->('string') ], [ 'SADD', $fits->('fits'), 1 ],
	[ 'RENAME', $long->('string'), $long->('renamed') ], [ 'HSET', $long->('hash'), 1, 1 ],
	[ 'COPY', $fits->('fits'), $long->('copy') ], [ 'RESTORE', $long->('list'), 0, payload("\1$list") ],
	[ qw(XGROUP CREATE group), 'g' x 1025, qw(0 MKSTREAM) ], 'XGROUP CREATE consumer g 0 MKSTREAM',
	[ qw(XCLAIM consumer g), 'c' x 1025, qw(0 1-1) ], [ qw(XGROUP CREATE stream), 'g' x 1024, qw(0 MKSTREAM) ],
	'BITFIELD bits SET u8 134217721 1', 'BITFIELD fields OVERFLOW SAT INCRBY i64 #2097152 1',
	'BITFIELD reads SET u8 0 1 GET u8 200000000', 'SET moved 1', 'MOVE moved 16'),
	'bits consumer copy fields group hash list moved moved', 'fits reads renamed stream');

my $half = 'x' x (8.25 * MIB);
refuses('sizes', [$node], commands([ qw(XADD entry 1-1 a), 'x' x (16 * MIB - 7) ], [ qw(HSET pair), $half, $half ],
	[ qw(SADD member), 'x' x (16 * MIB) ], [ qw(RPUSH list first), $half, $half, 'last' ],
	[ qw(ZADD zset NX CH), map { ($_, padded($_, 10000)) } 1 .. 1800 ]), 'entry member pair', 'list zset');
is_deeply([ must($kvd, [qw(LLEN list)], [qw(LINDEX list 0)], [qw(LINDEX list 3)], [qw(ZCOUNT zset 1 1800)]) ],
	[ 4, 'first', 'last', 1800 ], 'a command that exceeds a request is sent in pieces');

my $library = "#!lua name=lib\nredis.register_function('f', function() end)";
for my $bytes (rdb_file('REDIS0010', "\xf5", rdb_string($library), "\0\1a\1v"),
	commands('SET a v', [ qw(FUNCTION LOAD), $library ]))
{
	like(refuses('scripts = off', [$node], $bytes, '', 'a'),
		qr/runs no scripts.*--skip-unsupported.*warning: .*functions are left out/s, '... and says why');
}

my $password = $node->kvctl(qw(user add app app:=rw))->{out} =~ s/\n\z//r;
spew($path, commands('INCR app:n', 'SET other 1'));
like(run_command(kvd_bin('kvctl'), '-u', "kv://app:$password\@127.0.0.1:" . $node->port . '/', 'import', $path)->{err},
	qr/key "other": NOPERM/, 'a refusal of permission names its key');

sub import_as
{
	my ($into, $login, @words) = @_;
	return run_command(kvd_bin('kvctl'), '-u', "kv://$login\@127.0.0.1:" . $into->port . '/', 'import', @words);
}
spew($path, commands('SELECT 2', 'SET app:a 1 EX 5000', 'HSET app:h f v', 'HPEXPIREAT app:h 4000000000000 FIELDS 1 f'));
is(import_as($node, "app:$password", $path)->{code}, 0, 'a user of one prefix imports into another database');
must($kvd, [qw(SELECT 2)]);
cmp_ok($kvd->call(qw(TTL app:a)), '<=', 5000, '... and its keys get their deadlines back');
is_deeply($kvd->call(qw(HPEXPIRETIME app:h FIELDS 1 f)), [4000000000000], '... and so do its fields');
must($kvd, [ qw(PEXPIREAT app:a), 5123456789000000 + 4000000000000 ]);
is(import_as($node, "app:$password", '--finish')->{out}, "1\n", '... also by --finish');

$password = $node->kvctl(qw(user add writer =w))->{out} =~ s/\n\z//r;
spew($path, commands('SELECT 2', 'SET app:w 1 EX 5000'));
like(import_as($node, "writer:$password", $path)->{err}, qr/app:w.*NOPERM.*--finish/s,
	'a user who may not read its keys learns that they do not expire');
is($node->kvctl(qw(import --finish))->{out}, "1\n", '... and another one can mend that');
$node->stop;

my $secret = test_dir() . '/secret';
run_command(kvd_bin('kvd'), '--make-secret', $secret);
my @nodes = Kvd::Shards->new(2, peer_secret_file => $secret)->start->nodes;
refuses('hashed shards', \@nodes, commands('SET a 1', 'RENAME a b', 'RPUSH {t}l 1', 'RENAME {t}l {t}m', 'MSET c 1 d 1',
	'BITOP DIFF e c d', 'SORT {t}m GET {t}u:* STORE {t}in', 'SORT {t}m GET u:* STORE {t}out'),
	'a b {t}out', 'c d e {t}in {t}m');
$password = $nodes[0]->kvctl(qw(user add app app:=rw))->{out} =~ s/\n\z//r;
spew($path, commands(map {"SET app:$_ 1 PXAT 4000000000000"} 1 .. 4));
is(import_as($nodes[0], "app:$password", $path)->{err}, '', 'a user of one prefix imports into hashed shards');
is_deeply([ map { $nodes[0]->kvctl(qw(redis PEXPIRETIME), "app:$_")->{out} } 1 .. 4 ], [ ("4000000000000\n") x 4 ],
	'... with the deadlines');
$_->stop for @nodes;
done_testing;
