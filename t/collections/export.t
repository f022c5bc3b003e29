#!/usr/bin/perl
#
# export.t - kvctl export gives a real Redis all keys, from a file and over a connection, or fails with the cause.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Kvd::Test;
use Kvd::Rdb;
use Kvd::Redis;

use constant { DEADLINE => 4000000000123, SLACK_MS => 60_000 };

my ($port) = start_source() or plan skip_all => 'no Redis of version 7 or later is installed';
$Kvd::Test::KVCTL_OPTIONS = '?timeout=50s';
my $node = Kvd::Test->new('main')->init->start;
my ($kvd, $redis) = map { Kvd::Redis->new($_) } $node->port, $port;
my ($dir, $url) = (test_dir(), "redis://127.0.0.1:$port");
my @all = (databases => [ 0, 3, 15 ], deadlines => 0);
my $library = "#!lua name=lib\nredis.register_function('answer', function() return 42 end)";

sub export { my $r = $node->kvctl('export', @_); return "$r->{code} $r->{out}$r->{err}" }
sub keys_in { return join ' ', sort @{ (must($redis, [ 'SELECT', $_[0] ], [qw(KEYS *)], [qw(SELECT 0)]))[1] } }

# The port of a Redis that has loaded this file.
sub redis_with
{
	my ($name) = @_;
	my ($loaded) = start_source('--dir', $dir, '--dbfilename', $name);
	poll_until(sub { (Kvd::Redis->new($loaded)->ask(['PING']))[0] =~ /PONG/ }, 60, 'Redis to load its file');
	return $loaded;
}

sub has_everything
{
	my ($at, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $client = Kvd::Redis->new($at);
	same_contents($at, $node->port, "$name has all keys of all databases", @all);
	cmp_ok(abs($client->call('PEXPIRETIME', $_) - DEADLINE), '<', SLACK_MS, "and the deadline of $_")
		for qw(expiring hash:large stream:large);
	is($client->call(qw(FCALL answer 0)), 42, 'and the functions') if Kvd::Redis::has_lua();
	return;
}

fill_samples($kvd, 3000);
like(export("$dir/odd.rdb"), qr/\A2 .*key "stream:odd": .*16378 bytes/s,
	'a stream that newer servers cannot load is named');
must($kvd, [qw(DEL stream:odd)], [ qw(XADD stream:odd * empty), '', "\0\xff", 'x' x 16377, qw(-1 007) ]);
must($kvd, [ 'PEXPIREAT', 'stream:large', DEADLINE ], [qw(SELECT 3)], [qw(HSET three a 1)], [qw(SELECT 15)],
	[qw(SET last 15)], [qw(SELECT 0)], Kvd::Redis::has_lua() ? [ qw(FUNCTION LOAD), $library ] : ());
my $count = keys %{ contents($node->port, @all) };

say_why('A file.');
is(export("$dir/all.rdb"), "0 $count\n", 'export counts the keys');
has_everything(redis_with('all.rdb'), 'a Redis that has loaded the file');
spew("$dir/piped.rdb", $node->kvctl(qw(export -))->{out});
has_everything(redis_with('piped.rdb'), 'one that has loaded it from a pipe');
like(export("$dir/old.rdb", qw(--for redis-5)), qr/\A2 .*functions are left out.*--yes/, 'a lossy file is refused')
	if Kvd::Redis::has_lua();
like(export("$dir/old.rdb", qw(--for redis-5 --yes)), qr/\A0 $count\n/, 'a file for Redis 6');
like(slurp("$dir/old.rdb"), qr/\AREDIS0009/, 'has its version');
my $old = Kvd::Redis->new(redis_with('old.rdb'));
is_deeply($old->call(@$_), $kvd->call(@$_), "and $_->[0] finds the stream in it")
	for [qw(XRANGE stream:large - +)], [qw(XPENDING stream:large workers)];
like(export("$dir/none/x.rdb"), qr{\A2 kvctl: .*none/x\.rdb.*No such file}, 'a folder that is not there is named');

for ([qw(redis-6.2 REDIS0009)], [qw(redis-7.2.4 REDIS0010)], [qw(redis-8 REDIS0012)], [qw(valkey-8 REDIS0010)],
	[qw(valkey-10 VALKEY080)])
{
	like(export(qw(- --prefix none --for), $_->[0]), qr/\A0 $_->[1]/, "--for $_->[0]");
}
like(export(qw(- --for), $_), qr/\A2 .*--for takes/, "--for $_ is refused") for qw(redis-4 redis redis-8x keydb-6);
like(export("$dir/x.json", qw(--prefix none)), qr/\A2 .* is an RDB file: .*kvctl dump/, 'a misleading name');
like($node->kvctl('dump', "$dir/x.rdb", qw(--prefix none))->{err}, qr/is plain text: .*kvctl export/, '... of a dump');
if (Kvd::Redis::has_lua()) {
	must($kvd, [ qw(FUNCTION LOAD), "#!lua name=other\nserver.register_function('f', function() end)" ]);
	like(export("$dir/x.rdb", qw(--database 15)), qr/\A2 .*the library other uses "server"/, 'a library for Valkey');
	is(export("$dir/x.rdb", qw(--database 15 --for valkey-8)), "0 1\n", '... suits Valkey');
	must($kvd, [qw(FUNCTION DELETE other)]);
}

say_why('A running server.');
must($redis, [qw(SET own 1)], [qw(SET list:large string)], [qw(SADD set:small stale)], [qw(SET string:2 x EX 1000)]);
is(export($url), "0 $count\n", 'export counts the keys');
is($redis->call(qw(DEL own)), 1, 'other keys of Redis stay');
has_everything($port, 'the server');

must($redis, ['FLUSHALL']);
is(export($url, qw(--prefix set:1)) . keys_in(0), "0 1\nset:16", '--prefix chooses keys');
is(export("$url/5", qw(--database 3)) . keys_in(5), "0 1\nthree", 'a database goes into another one');
like(export("$url/6") . keys_in(6), qr/\A2 .*other databases than 0 have keys.*\n\z/,
	'other databases do not stay behind by default');
is(export("$url/6", qw(--prefix visitors)), "0 1\n", '... which needs keys of the prefix there');

my ($lease) = $node->kvctl(qw(lease grant 10min))->{out} =~ /(\w+)/;
$node->kvctl(qw(put leased v --lease), $lease);
like(export("$url/7", qw(--database 0)) . keys_in(7), qr/\A2 .*"leased": it is on a lease.*--yes\n\z/,
	'a key on a lease is refused before any other is sent');
like(export($url, qw(--prefix leased --yes)), qr/\A0 0\n.*1 key is on a lease and was left out/, '... or left out');
$node->kvctl(qw(lease revoke), $lease);

say_why('The last deadline that Redis knows.');
must($kvd, [qw(SET last:s v)], [qw(HSET last:h f v)],
	map { [ 'PEXPIREAT', "last:$_", '9223372036854775807' ] } qw(s h));
is(export($url, qw(--prefix last:)) . export("$dir/last.rdb", qw(--prefix last:)), "0 2\n0 2\n", 'is exported');
for my $client ($redis, Kvd::Redis->new(redis_with('last.rdb'))) {
	cmp_ok($client->call('PTTL', $_), '>', 9e18, "and $_ has it") for qw(last:s last:h);
}

say_why('Refusals.');
must($redis, ['FLUSHALL']);
like(export("$url/99", qw(--database 0)), qr/\A4 kvctl: export: database 99: .*out of range/,
	'a database that Redis lacks');
is(keys_in(0), '', 'gets no key into another one');
must($redis, [qw(CONFIG SET maxmemory 1)]);
like(export($url, qw(--prefix hash:s)),
	qr/\A4 kvctl: export: key "hash:small": .*OOM.*Redis may have some keys/s, 'a full Redis');
must($redis, [qw(CONFIG SET maxmemory 0)]);
my ($used) = $redis->call('INFO') =~ /^used_memory:(\d+)/m;
must($redis, [ qw(CONFIG SET maxmemory), $used + 1_000_000 ], [qw(ACL SETUSER plain on >secret ~* +@all -select)]);
must($kvd, [qw(RPUSH half:a whole)], [ qw(RPUSH half:b), ('v' x 20_000) x 150 ], [qw(EXPIRE half:b 3600)]);
like(export($url =~ s{//}{//plain:secret@}r, qw(--prefix half:)), qr/\A4 kvctl: export: key "half:b": .*OOM/,
	'one that fills up within a list, for a user without SELECT');
is(keys_in(0), 'half:a', '... keeps only whole keys');
must($redis, [ qw(CONFIG SET maxmemory-policy allkeys-random maxmemory), $used + 2_000_000 ]);
must($kvd, map { [ 'SET', "many:$_", 'v' x 20_000 ] } 1 .. 200);
like(export($url, qw(--prefix many:)), qr/\A4 kvctl: export: Redis is full, and has evicted \d+/, 'one that evicts');
must($redis, [qw(CONFIG SET maxmemory 0)], [qw(CONFIG SET requirepass secret)]);
like(export($url), qr/\A4 kvctl: export: Redis wants a password/, 'a missing password');
is(export("redis://secret\@127.0.0.1:$port", qw(--prefix visitors)), "0 1\n", 'the password in the URL');
like(export('redis://127.0.0.1:' . $node->port), qr/\A2 kvctl: export: the target is a kvd/, 'kvd itself');
like(export("valkey://127.0.0.1:$port"), qr{\A2 .*write a server as redis://HOST}, 'another scheme is no file name');
like(export("127.0.0.1:$port"), qr{\A2 .*write a server as redis://HOST:PORT}, 'nor is an address');

say_why('A collection expires after its page of the scan has come. A pipe that nobody reads holds kvctl meanwhile.');
for my $command ([qw(export -)], [qw(dump --json)]) {
	must($kvd, [ qw(SET slow:a), 'v' x 600_000 ], [qw(HSET slow:b f v)], [qw(PEXPIRE slow:b 1500)],
		[qw(SET slow:c end)]);
	open my $pipe, '-|', kvd_bin('kvctl'), '-p', $node->port, @$command, qw(--prefix slow:) or die "kvctl: $!\n";
	read $pipe, my $first, 1;
	poll_until(sub { !$kvd->call(qw(EXISTS slow:b)) }, 60, 'the end of the hash');
	my $rest = do { local $/; <$pipe> };
	ok(close($pipe) && $rest =~ /slow:c/ && $rest !~ /slow:b/, "$command->[0] leaves it out, and goes on");
}

say_why('Permissions hold in each database.');
must($kvd, [qw(SELECT 3)], [qw(HSET app:h a 1)]);
my ($password) = $node->kvctl(qw(user add app app:=r))->{out} =~ /(\S+)/;
my @as_app = ('-u', "kv://app:$password\@127.0.0.1:" . $node->port . '/', 'export', "$dir/app.rdb");
like(run_command(kvd_bin('kvctl'), @as_app, qw(--database 3 --yes))->{err}, qr/may not read/,
	'all keys are refused');
ok(!-e "$dir/app.rdb", 'and no file is left');
is(run_command(kvd_bin('kvctl'), @as_app, qw(--prefix app:))->{out}, "1\n", 'the own prefix is exported');

done_testing;
