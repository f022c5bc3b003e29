#!/usr/bin/perl
#
# import_files.t - kvctl import takes all of an append-only file, and says what a source lacks or kvd cannot take.
#
# Why so: an import that takes a part of its source for the whole loses data without a sign. The files are made by hand,
# so that they can have old deadlines, cut ends and the commands of servers that are not installed.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use IO::Socket::INET;
use Kvd::Test;
use Kvd::Rdb;
use Kvd::Redis;

$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init(max_value_size => '5MB')->start;
my $kvd = Kvd::Redis->new($node->port);
my $dir = test_dir();
use constant LATER => 4000000000000;

sub string { return "\0" . rdb_string($_[0]) . rdb_string($_[1]) }
sub property { return "\xfa" . rdb_string($_[0]) . rdb_string($_[1]) }
sub deadline { return pack 'CQ<', 0xfc, $_[0] }

# Imports these bytes into an empty server. Options of the test come in a leading hash: name, keep, pipe.
sub import_bytes
{
	my %o = ref $_[0] ? %{ shift() } : ();
	my ($bytes, @options) = @_;
	my $path = "$dir/" . ($o{name} // 'appendonly.aof');
	must($kvd, ['FLUSHALL']) if !$o{keep};
	spew($path, $bytes);
	my $r = $node->kvctl($o{pipe} ? ({ stdin => $bytes }, qw(import -)) : ('import', $path), @options);
	return "$r->{code} $r->{out}$r->{err}";
}

sub keys_here { return join ' ', sort @{ $kvd->call(qw(KEYS *)) } }

sub answers
{
	my ($wanted, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my %got = map { my $v = $kvd->call(split); ($_ => ref $v ? "@$v" : $v) } keys %$wanted;
	return is_deeply(\%got, $wanted, $name);
}

say_why('Redis lets no key expire while it reads its file, because a later command may renew it.');
my $stock = rdb_file('REDIS0009', string(stock => 10));
my @old = (deadline(1000), string(renewed => 1), deadline(1000), string(expired => 1), string(stock => 10));
my $writes = commands('SELECT 0', 'SET stock 7', 'INCR renewed', 'PEXPIREAT renewed ' . LATER, 'INCR expired',
	'SET n 1 PXAT 1000', 'INCR n', 'PERSIST n', 'MULTI', 'RPUSH list a', 'EXEC');
my %after = ('GET stock' => 7, 'GET renewed' => 2, 'PEXPIRETIME renewed' => LATER, 'EXISTS expired' => 0, 'GET n' => 2,
	'LRANGE list 0 -1' => 'a');
my $preamble = rdb_file('REDIS0009', property('aof-preamble', 1), @old) . $writes;
for my $case ([ 'a file', {}, rdb_file('REDIS0009', @old) . $writes ], [ 'a pipe', { pipe => 1 }, $preamble ],
	[ 'the same again', { keep => 1 }, $preamble ])
{
	like(import_bytes(@$case[ 1, 2 ]), qr/\A0 4\n\z/, "$case->[0]: the commands after a snapshot");
	answers(\%after, '... are applied');
}
like(import_bytes({ pipe => 1 }, $stock . $writes), qr/\A2 .*commands follow/, 'a pipe has to announce them');

must($kvd, ['FLUSHALL'], [qw(SET own 1)]);
like(import_bytes({ keep => 1 }, $stock . commands('SET a 1', 'FLUSHALL', 'SET b 1')), qr/\A0 1\n\z/,
	'FLUSHALL in a file');
is(keys_here(), 'b own', "... spares kvd's other keys");
my $swap = commands('SET a 1', 'SELECT 1', 'SET b 1', 'SWAPDB 0 1');
like(import_bytes({ keep => 1 }, $swap), qr/\A2 .*SWAPDB.*other data/, 'SWAPDB would move them');
is(import_bytes($swap) . keys_here(), "0 2\nb", '... and works in an empty server');

say_why('A crash cuts the last write. Damage looks similar, and must not pass for that.');
my $first = $stock . "#TS:1700000000\r\n" . commands('SET stock 7');
my $second = commands('SET stock 3');
for my $end (substr($second, 0, -3), '*3', commands('MULTI') . $second, commands('MULTI') . "$second*1\r\n\$4\r\nEX") {
	like(import_bytes($first . $end) . keys_here(), qr/\A2 .*ends inside a (?:command|MULTI).*--yes\n\z/, 'a cut end');
	like(import_bytes({ pipe => 1 }, $second . $end) . keys_here(), qr/\A2 .*--yes\n\z/, '... also in a pipe');
	like(import_bytes($first . $end, '--yes'), qr/\A0 1\n.*warning: .*ends inside[^\n]*\n\z/, '... with --yes');
	is($kvd->call(qw(GET stock)), 7, '... is left out');
}
for my $bytes ($stock . 'garbage', "$first\0\0\0\0", $first . $second =~ s/\$5/\$500/r . $second,
	$first . $second =~ s/\$5/\$4/r . $second, rdb_file('REDIS0010', "\0\1k\x80\xff\xff\xff\xffvalue"))
{
	like(import_bytes($bytes) . keys_here(), qr/\A2 kvctl[^\n]*\n\z/, 'damage is bad input, and nothing is stored');
}
is(import_bytes({ pipe => 1 }, $stock . 'a1' x 20), "0 1\n", 'the mark that redis-cli --rdb leaves is no damage');

say_why('Redis 7 keeps the parts in a folder.');
my $base = rdb_file('REDIS0010', property('aof-base', 1), string(stock => 10));
mkdir "$dir/aof" or die "mkdir: $!\n";
like($node->kvctl('import', "$dir/aof")->{err}, qr/no manifest.*appendonlydir/, 'a folder without a manifest');
spew("$dir/aof/a b.2.base.rdb", $base);
spew("$dir/aof/a.2.incr.aof", commands('DECR stock', 'SELECT 2', 'SET other 1'));
spew("$dir/aof/a.3.incr.aof", commands('DECR stock'));
spew("$dir/aof/a.manifest", qq(file a.2.incr.aof seq 2 type i\nfile "a b.2.base.rdb" seq 2 type b\n)
		. "file gone.1.incr.aof seq 1 type h\nfile a.3.incr.aof seq 3 type i startoffset 9\n");
for my $path ("$dir/aof", "$dir/aof/a.manifest") {
	is($node->kvctl('import', $path)->{out} . $kvd->call(qw(GET stock)), "2\n8", 'its parts are applied in order');
}
like($node->kvctl('import', "$dir/aof/a.3.incr.aof")->{err}, qr/only the writes after/,
	'a later part alone is refused');
like($node->kvctl('import', "$dir/aof/a b.2.base.rdb", '--yes')->{err}, qr/only the base.*name their folder\n\z/,
	'so is the base, even with --yes');
spew("$dir/aof/a.2.incr.aof", '*2');
like($node->kvctl('import', "$dir/aof")->{err}, qr/a\.2\.incr\.aof: .*incomplete/, 'only the last part may be cut');

say_why('A part of the data does not pass for the whole.');
mkdir "$dir/$_" or die "mkdir: $!\n" for qw(alone old new new/appendonlydir);
for my $case ([ $base, 'only the base' ],
	[ rdb_file('REDIS0012', "\xf4\1\1\0", string(a => 1)), 'one node of a Redis Cluster' ])
{
	for my $how ({ name => 'alone/dump.rdb' }, { pipe => 1 }) {
		like(import_bytes($how, $case->[0]) . keys_here(), qr/\A2 .*$case->[1].*--yes\n\z/, $case->[1]);
		like(import_bytes($how, $case->[0], '--yes'), qr/\A0 1\n.*warning: .*$case->[1]/, '... with --yes');
	}
}
my $made = time - 3000;
for my $aof ('old/appendonly.aof', 'new/appendonlydir/appendonly.aof.1.incr.aof') {
	my ($folder, $newer) = $aof =~ m{\A(\w+)/([^/]+)};
	my $dump = "$dir/$folder/dump.rdb";
	spew($dump, rdb_file('REDIS0010', property(ctime => $made), string(a => 1)));
	spew("$dir/$aof", $second);
	utime $made + 20, $made + 20, $dump or die "utime: $!\n";
	for my $case ([ 30, qr/\A2 .*\Q$newer\E is newer.*--yes\n\z/, 'after the dump' ],
		[ 10, qr/\A2 .*is newer.*\n\z/, 'while the dump was saved' ],
		[ -10, qr/\A0 .*saved at .*, 5\d minutes ago.*\na\z/, 'before the dump' ])
	{
		utime $made + $case->[0], $made + $case->[0], "$dir/$aof" or die "utime: $!\n";
		must($kvd, ['FLUSHALL']);
		my $r = $node->kvctl('import', $dump);
		like("$r->{code} $r->{err}" . keys_here(), $case->[1], "$newer was written $case->[2]");
	}
}
like(import_bytes({ name => 'dump.rdb' }, "\x1f\x8b\x08\0\0\0\0\0"), qr/\A2 .*zcat FILE \| kvctl import -/,
	'a compressed file');

say_why('All keys that kvd cannot take are listed at once. These values are as Redis 8.8 and Valkey 9.1 write them.');
sub small_hash { return "\x19" . rdb_string($_[0]) . "\0" x 8 . rdb_string("\x0f\0\0\0\3\0\x81f\2\x81v\2$_[1]\1\xff") }
my $large = 'x' x (5 * 2**20 + 1);
my $mixed = join '', string(first => 1), small_hash(persisted => "\0"),
	"\x16", rdb_string('valkey'), "\1\1f\1v", pack('Q<', LATER),
	"\x07", rdb_string('module'), "\1\2\1\5\1x\0",
	"\x1c", rdb_string('array'), "\2\1\0\0\3\1x\1\1", "\0" x 8,
	"\x01", rdb_string('long'), "\x4b\xb9", "\1e" x 3000, rdb_string($large),
	string('', 1), string(last => 1);
$mixed = "VALKEY080$mixed\xff" . "\0" x 8;
my $later = commands('RPUSH long w', 'RENAME array renamed', 'HSET h f v', 'XNACK h g FAIL IDS 1 1-1',
	'HSET h g w', 'BF.ADD json 1', 'SETBIT bits 100000000 1', 'SET module again');
sub listed { return join ' ', $_[0] =~ /key "([\w:]*)"/g }
my $in_snapshot = 'module array long ';
for my $case ([ {}, $mixed . $later, "$in_snapshot renamed h json bits", 'first last module persisted valkey' ],
	[ { pipe => 1 }, $mixed, $in_snapshot, 'first last persisted valkey' ])
{
	my ($how, $bytes, $refused, $taken) = @$case;
	my $said = import_bytes($how, $bytes);
	like($said, qr/\A2 .*cannot take \d+ keys; --skip-unsupported/s, 'the import fails');
	is(listed($said), $refused, '... and lists all of them');
	is(keys_here(), '', '... before it stores a key') if !$how->{pipe};
	$said = import_bytes($how, $bytes, '--skip-unsupported');
	is_deeply([ substr($said, 0, 2), sort split / /, listed($said), -1 ],
		[ '0 ', sort grep { $taken !~ /\b$_\b/ || $_ eq '' } split / /, $refused, -1 ],
		'--skip-unsupported lists those that no later command replaces');
	is(keys_here(), $taken, '... and stores the others');
}
answers({ 'HGETALL persisted' => 'f v', 'HPEXPIRETIME valkey FIELDS 1 f' => LATER }, 'fields have their deadlines');

say_why('The deadlines in the payload of a RESTORE have passed, but Redis has renewed some in time.');
my $timed = payload("\x16\3" . join('', map { rdb_string($_) x 2 . pack 'Q<', 1000 } qw(a b c)), 80);
is(import_bytes(commands([ qw(RESTORE h), LATER, $timed, 'ABSTTL' ], 'HPERSIST h FIELDS 1 a',
	'HPEXPIREAT h ' . LATER . ' FIELDS 1 b')), "0 1\n", 'the hash is imported');
answers({ 'HPEXPIRETIME h FIELDS 3 a b c' => '-1 ' . LATER . ' -2', 'HMGET h a b' => 'a b', 'PEXPIRETIME h' => LATER },
	'... with these fields, and with its own deadline');

say_why('What has expired in a snapshot replaces nothing.');

sub timed_hash
{
	my ($key, @at) = @_;
	return "\x16\1$key" . chr(@at) . join '', map { "\1$_\1v" . pack 'Q<', $at[$_] } keys @at;
}
must($kvd, [qw(MSET s live h live m live)]);
like(import_bytes({ keep => 1 }, rdb_file('VALKEY080', deadline(1000), string(s => 1), timed_hash(h => 1000),
	timed_hash(m => 1000, LATER))), qr/\A0 1\n.*2 keys have expired/, 'kvctl says so');
answers({ 'EXISTS s h' => 2, 'HGETALL m' => '1 v' }, '... and the live keys stay');

say_why('Commands may need an expired copy. So the import is refused if that would cost a live key.');
my $expiring = rdb_file('VALKEY080', property('aof-preamble', 1), deadline(1000), string(a => 1), timed_hash(b => 1000),
	deadline(1000), string(renewed => 1))
	. commands('INCR a', 'SET c 1 PXAT 1000', 'DEL c', 'RPUSH d 1', 'PEXPIREAT d 1000', 'SET x 1 PXAT 1000',
	'RENAME x e', 'INCR e',
	'PERSIST renewed', 'RPUSH refilled 1', 'PEXPIREAT refilled 1000', 'DEL refilled', 'RPUSH refilled 2',
	'SELECT 1', 'SET flushed 1 PXAT 1000', 'FLUSHDB', 'INCR flushed', 'SET f 1 PXAT 1000');
for my $pipe (0, 1) {
	must($kvd, ['FLUSHALL'], [qw(SELECT 1)], [qw(SADD f live)], [qw(SELECT 0)], map { [ SET => $_, 1 ] } 'a' .. 'e');
	my $said = import_bytes({ keep => 1, pipe => $pipe }, $expiring);
	like($said, qr/\A2 .*could delete 6 live keys/s, $pipe ? 'a pipe' : 'a file');
	is(join(' ', sort split / /, listed($said)) . ', ' . keys_here(), 'a b c d e f, a b c d e', '... changes nothing');
	is(import_bytes({ keep => $_, pipe => $pipe }, $expiring), "0 3\n", '... and works twice without them') for 0, 1;
}
must($kvd, [qw(SET a 1 PXAT 5123456789001000)]);
is(import_bytes({ keep => 1 }, $expiring), "0 3\n", 'what an unfinished import has left is replaced');
is(import_bytes({ keep => 1, pipe => 1 }, $stock), "0 1\n", 'a pipe without commands is read as it comes');

my @two = 'HSET k a 1 b 2';
my @first_expired = (@two, 'HPEXPIREAT k 1000 FIELDS 1 a');
my @shrunk = ('RPUSH k 1 2', 'PEXPIREAT k 1000', 'LPOP k', 'RPUSH k 3');

# Imports over a live key. Returns the exit code, and the type that the key has then.
sub over_live_key
{
	my ($bytes) = @_;
	must($kvd, ['FLUSHALL'], [qw(SET k live)]);
	return substr(import_bytes({ keep => 1 }, $bytes), 0, 2) . $kvd->call(qw(TYPE k));
}
for my $case (
	[ '2 string', @shrunk ],
	[ '0 list', @shrunk, 'PERSIST k' ],
	[ '0 list', @shrunk, 'DEL k', 'RPUSH k 4' ],
	[ '2 string', 'SELECT 1', 'SET k 1 PXAT 1000', 'MOVE k 0' ],
	[ '2 string', 'SELECT 1', 'SET k 1 PXAT 1000', 'SWAPDB 1 2', 'SELECT 2', 'MOVE k 0' ],
	[ '0 hash', @first_expired ],
	[ '2 string', 'HSET k a 1', 'HPERSIST k FIELDS 2 a missing', 'HPEXPIREAT k 1000 FIELDS 1 a' ],
	[ '0 hash', @two, map {"HPEXPIREAT k $_ FIELDS 2 a b"} 1000, LATER ],
	[ '0 hash', 'HINCRBY k a 1', 'HPEXPIREAT k 1000 FIELDS 1 a', 'HINCRBY k total 1' ],
	[ '2 string', (map {"HSETEX k PXAT 1000 FIELDS 1 $_ 1"} 1 .. 20), 'HINCRBY k 20 1' ],
	[ '2 string', @first_expired, 'HDEL k a', 'HPEXPIREAT k 1000 FIELDS 1 b' ],
	[ '2 string', @first_expired, 'HDEL k b', 'HINCRBY k a 1', 'PEXPIREAT k ' . LATER ],
	[ '2 string', @first_expired, 'HGETDEL k FIELDS 1 b', 'HSETEX k KEEPTTL FIELDS 1 a 2' ],
	[ '0 hash', @first_expired, 'HDEL k b', 'HPERSIST k FIELDS 1 a' ],
	[ '0 hash', @first_expired, 'HDEL k b', 'HPEXPIREAT k ' . LATER . ' FIELDS 1 a' ],
	[ '0 list', @first_expired, 'HDEL k a b', 'RPUSH k 1' ],
	[ '2 string', @two, 'HSETEX k FIELDS 2 a 1 b 2 PXAT 1000' ],
	[ '2 string', 'HSETEX x PXAT 1000 FIELDS 1 a 1', 'RENAME x k' ],
	[ '0 hash', @two, map { ("HSET k $_ 1", "HPEXPIREAT k 1000 FIELDS 1 $_") } 1 .. 20 ])
{
	my ($wanted, @commands) = @$case;
	is(over_live_key(commands(@commands)), $wanted, substr join(', ', @commands), 0, 120);
}
my $hash = rdb_file('VALKEY080', property('aof-preamble', 1), timed_hash(k => LATER, LATER));
is(over_live_key($hash . commands('HPEXPIREAT k 1000 FIELDS 1 0')), '0 hash', 'a field of the snapshot is left');
is(over_live_key($hash . commands('HPEXPIREAT k 1000 FIELDS 2 0 1')), '2 string', '... or none');

say_why('Commands as Redis 8.8 and Valkey 9.1 forward them. The answers are those of Redis 8.8.');
is(import_bytes(commands('SET a 1', 'SET b 1', 'DELEX a', 'DELEX b IFEQ 1')) . keys_here(), "0 0\n", 'DELEX is DEL');
my @entries = map {"XADD s 1-$_ a b"} 1 .. 8;
like(import_bytes(commands(
	'SET a 1', 'SET a 2 IFEQ 1', 'SET b 3 IFNE 1 PXAT ' . LATER, 'SET b 4 IFDNE 0000000000000000 KEEPTTL',
	'MSETEX 2 m1 1 m2 2 PXAT ' . LATER, 'MSETEX 1 m1 5 XX KEEPTTL',
	'HSET h f 0 g 0', 'HSETEX h FXX KEEPTTL FIELDS 2 f v g w', 'HGETDEL h FIELDS 1 g', 'HPERSIST h FIELDS 1 f',
	'SET x 1z7', 'SET y 3q', 'SET z a', 'BITOP DIFF diff x y z', 'BITOP DIFF1 diff1 x y z', 'BITOP ONE one x y z',
	'BITOP ANDOR x x y z',
	'ZADD z1 7 a 7 b', 'SADD z2 b', 'ZUNIONSTORE zu 2 z1 z2 AGGREGATE COUNT',
	'ZINTERSTORE z1 2 z1 z2 WEIGHTS 2 0.5 AGGREGATE COUNT',
	@entries, 'XADD s IDMP p i MAXLEN = 8 LIMIT 100 1-9 a b', 'XTRIM s MINID = 1-3 LIMIT 100 KEEPREF',
	'XGROUP CREATE s g 1-7', 'XGROUP CREATE s other 1-8', 'XCLAIM s g c 0 1-3 1-4 1-5 1-6 FORCE',
	'XCLAIM s other c 0 1-3 1-4 1-5 FORCE',
	'XACKDEL s g IDS 2 1-3 1-9', 'XACKDEL s g ACKED IDS 2 1-4 1-6', 'XDELEX s DELREF IDS 1 1-5',
	'XDELEX s ACKED IDS 2 1-7 1-8')), qr/\A0 \d+\n\z/, 'they are imported');
answers({ 'MGET a b m1 m2' => '2 4 5 2', 'PEXPIRETIME b' => LATER, 'PEXPIRETIME m1' => LATER, 'HGETALL h' => 'f v',
	'MGET diff diff1 one x' => "\0\x0a7 B\1\0 B\x0b7 1p\0", 'ZRANGE zu 0 -1 WITHSCORES' => 'a 1 b 2',
	'ZRANGE z1 0 -1 WITHSCORES' => 'b 2.5' }, '... with the same effect');
is(join(' ', map { $_->[0] } @{ $kvd->call(qw(XRANGE s - +)) }), '1-4 1-8 1-9', '... on the entries of a stream');
is(join(' ', map { $_->[0] } map { @{ $kvd->call('XPENDING', 's', $_, qw(- + 9)) } } qw(g other)), '1-3 1-4',
	'... and on its groups');

my $searches = commands('GEOADD places 1 1 bypolygon', 'GEOSEARCHSTORE inside places BYPOLYGON 3 0 0 0 3 3 0',
	'GEOSEARCHSTORE near places FROMMEMBER bypolygon BYRADIUS 1 km');
is(listed(import_bytes($searches, '--skip-unsupported')) . ', ' . keys_here(), 'inside, near places',
	'what Valkey stores by a polygon is left out');

like(import_bytes($stock, qw(--database 7)), qr/\A0 0\n.*warning: .*no keys in database 7/, 'an absent database');

say_why('SORT reads keys that it does not name.');
my @users = ('RPUSH ids 1 2 3', 'HSET u:1 n ann', 'HSET u:2 n bob');
my $sorts = commands('SORT ids GET u:*->n STORE names', 'SORT ids BY w:* GET store STORE other');
is(listed(import_bytes(commands(@users, 'BF.ADD u:1 1') . $sorts, '--skip-unsupported'))
		. ', ' . keys_here(), 'u:1 names, ids other u:2', 'its result is left out with one of them');
must($kvd, ['FLUSHALL'], [qw(HSET u:3 n stale)], [qw(SET json own)]);
import_bytes({ keep => 1 }, commands(@users, 'BF.ADD json 1') . $sorts, '--skip-unsupported');
answers({ 'LRANGE names 0 -1' => 'ann bob ' }, "... and is not made from kvd's keys");
is($kvd->call(qw(GET json)), 'own', "a command that is left out spares kvd's key");

say_why('Small commands may write more than one transaction holds.');
my @bitmaps = map {"SETBIT bitmap$_ 32000000 1"} 1 .. 5;
is(import_bytes(commands('INCR n', @bitmaps, 'MULTI', 'INCR n', (map { s/1\z/0/r } @bitmaps), 'EXEC', 'INCR n')),
	"0 6\n",
	'they are sent in smaller ones');
answers({ 'GET n' => 3, 'STRLEN bitmap5' => 4000001, 'BITCOUNT bitmap5' => 0 }, '... and each runs once');

SKIP: {
	my ($port, $folder) = start_source(qw(--appendonly yes --appendfsync always --aof-timestamp-enabled yes));
	skip 'redis-server is not installed', 1 if !$port;
	my $redis = Kvd::Redis->new($port);
	fill_samples($redis, 500);
	must($redis, [qw(XACK stream:large workers 2-2)]); # Redis' commands cannot make a deleted entry pending
	for my $snapshot ('', 'yes', 'no') {
		must($redis, [ qw(CONFIG SET aof-use-rdb-preamble), $snapshot ], ['BGREWRITEAOF']) if $snapshot;
		poll_until(sub { $redis->call(qw(INFO persistence)) !~ /aof_rewrite_(?:in_progress|scheduled):1/ }, 60,
			'the rewrite');
		must($redis, [qw(RPUSH list:odd more)], [qw(SELECT 3)], [qw(INCR elsewhere)], [qw(SELECT 0)]);
		must($kvd, ['FLUSHALL']);
		my $r = $node->kvctl('import', "$folder/appendonlydir");
		is("$r->{code} $r->{err}", '0 ', "the folder of a real Redis; its base is a snapshot: $snapshot");
		same_contents($node->port, $port, '... is imported whole', databases => [ 0, 3 ], times => 0);
	}
}

say_why('The files of other servers.');
my $packed = pack('Vv', 23, 3) . "\x81f\2\x81v\2\xf4" . pack('Q<', LATER) . "\x09\xff";
my $candidate = "\2\x81" . pack('Q>', LATER) . "\1f\1v\0\1g\1w";
is(import_bytes(rdb_file('REDIS0012', "\x6b\x7f\xff", string(qw(k v)), "\x16\1h$candidate",
		"\x17\1p" . rdb_string($packed))), "0 3\n", 'Redis Enterprise, and the release candidates of 7.4');
must($kvd, [ qw(RESTORE r 0), payload("\x16$candidate", 12) ]);
answers({ 'GET k' => 'v', 'HPEXPIRETIME p FIELDS 1 f' => LATER,
		map { ("HPEXPIRETIME $_ FIELDS 2 f g" => LATER . ' -1') } qw(h r) }, '... with the deadlines of fields');
like(import_bytes(rdb_file('REDIS0012', "\x79\x7f\xff")), qr/\A2 .*kind 121, which kvd does not know/,
	'an unknown record is not called damage');
like(import_bytes(rdb_file('REDIS0009', "\4\1h\1\1f\1v", property(qw(keydb-subexpire-key f)),
		property('keydb-subexpire-when', LATER))), qr/\A2 .*the TTLs of KeyDB.*--yes/, 'KeyDB');

say_why('A server that answers OK to any SELECT.');
for my $info ("\$24\r\n# Keyspace\r\ndb0:keys=1\r\n", '-ERR unknown command') {
	my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 1, Timeout => 60) or die "listen: $!\n";
	my $pid = Kvd::Test::start_command({ out => "$dir/mock.out", err => "$dir/mock.out" }, kvd_bin('kvctl'), '-p',
		$node->port, 'import', 'redis://127.0.0.1:' . $listener->sockport, $info =~ /db0/ ? '--scan' : '--yes');
	my $peer = bless { socket => scalar $listener->accept, in => '', at => 0 }, 'Kvd::Redis';
	my %answers = (INFO => $info, SELECT => '+OK', SCAN => "*2\r\n\$1\r\n0\r\n*0");
	my $scans = 0;
	while ($scans < 3 and my $request = eval { value_of($peer->answer) }) {
		$scans += $request->[0] eq 'SCAN';
		$peer->send_bytes(($answers{ $request->[0] } // '-ERR unknown command') . "\r\n");
	}
	undef $peer;
	is(Kvd::Test::wait_for($pid, 60) . " $scans", '0 1', 'one scan, ' . ($info =~ /db0/ ? 'by INFO' : 'without it'));
}
$node->stop;
done_testing;
