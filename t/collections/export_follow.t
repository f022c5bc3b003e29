#!/usr/bin/perl
#
# export_follow.t - kvctl export --follow at one node: what it copies, when it continues, and when it refuses.
#
# Why so: Redis may have the only good copy. So each refusal also checks that Redis' keys stay as they were.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use JSON::PP;
use lib "$FindBin::Bin/..";
use Kvd::Launcher;
use Kvd::Proxy;
use Kvd::Rdb;
use Kvd::Redis;
use Kvd::Shards;
use Kvd::Terminal;
use Kvd::Test;
use Kvd::WayBack;

my @ALL = (databases => [ 0, 1, 2, 15 ], deadlines => 0);
my $redis = Kvd::WayBack::redis_or_skip()->start('--save', '');
my $node = Kvd::Test->new;
$node->init;
$node->start;
wait_for_channels($node);
my $kvd = Kvd::Redis->new($node->port);

sub in_kvd { return must($kvd, (map { ref ? $_ : [split] } @_), [qw(SELECT 0)]) }
sub in_redis { return (must($redis->client, map { ref ? $_ : [split] } @_))[-1] }
sub way { return Kvd::WayBack->new($node, $redis, nudge => sub { in_kvd('SET p:nudge 1') }, @_) }
sub redis_has { return contents($redis->{port}, databases => [ 0, 1, 2, 15 ], times => 0) }
sub fresh { in_redis('FLUSHALL'); return way(@_) }

sub is_copy
{
	my ($way, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$way->wait_round if !$way->has_ended;
	my ($got, $wanted) = map { contents($_, @ALL) } $way->{redis}{port}, $node->port;
	delete @$_{ '0 kvd:export', '0 p:nudge' } for $got, $wanted;
	return is_deeply($got, $wanted, $name);
}

sub refuses
{
	my ($way, $options, $wanted, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $before = redis_has();
	like($way->start(@$options)->verdict, $wanted, $name);
	return is_deeply(redis_has(), $before, '... and Redis stays as it was');
}

say_why('All types, in the first copy and in rounds.');
fill_samples($kvd, 1000);
in_kvd('DEL stream:odd'); # Redis 8.8 and Valkey 9.1 cannot read it; see export.t
in_kvd('SET kvd:export mine', 'SELECT 15', 'SET kvd:export other');
my $way = way()->start;
is_copy($way, 'the first copy');
like($way->said, qr/kvd:export is left out.*^following: Redis has the state of \d\d:\d\d:\d\d/ms, 'what kvctl says');
in_kvd('DEL kvd:export');
must($kvd, [qw(SELECT 1)]);
fill_samples($kvd, 1000);
in_kvd('DEL stream:odd', 'SETBIT bits 4000000 1', [ 'SET', 'long', 'x' x 3_000_000 ], 'APPEND long end',
	'SELECT 0', 'DEL set:small', 'SET hash:small string', 'RENAME list:large moved',
	'XACK stream:large workers 1-1', 'PERSIST expiring');
is_copy($way, 'a round with all types, another database, and changed types');
in_kvd('SWAPDB 1 2', 'XREADGROUP GROUP workers eve COUNT 2 STREAMS stream:large >');
is_copy($way, 'SWAPDB, and a read of a consumer group');
in_kvd('MULTI', 'SET gone 1', 'EXEC', 'FLUSHDB', 'SET after 1');
is_copy($way, 'FLUSHDB');
in_kvd(map { [ 'SET', $_, 1 ] } qw(a b ba c d e f));
$way->wait_round;
$node->kvctl(qw(del --yes), @$_)->{code} == 0 or die "cannot delete a range\n" for [qw(--prefix b)], [qw(--range d f)];
in_kvd('SET bb 2');
is_copy($way, 'deleted ranges');
my ($lease) = $node->kvctl(qw(lease grant 1h))->{out} =~ /(\w+)/;
$node->kvctl(qw(put c leased --lease), $lease)->{code} == 0 or die "put has failed\n";
$way->wait_round;
is(in_redis('EXISTS c'), 0, 'a key that gets a lease is deleted');
in_kvd('FLUSHALL', 'SET after 1');
is_copy($way, 'FLUSHALL');

in_kvd('KVD LIMIT 2 cache: CACHE 1048576');
for my $batch (1 .. 6) {
	in_kvd('SELECT 2', map { [ 'SET', "cache:$batch:$_", 'x' x 20_000 ] } 1 .. 20);
	$way->wait_round;
}
$way->wait_for(sub { (in_kvd('SELECT 2', 'DBSIZE'))[1] < 60 && in_redis('SELECT 2', 'DBSIZE') < 60 }, 'the evictions');
pass('keys that a cache of kvd evicts are deleted');
in_kvd('SELECT 2', 'FLUSHDB');

say_why('A kill, and the end.');
$way->end('KILL');
in_kvd('SET brief 1 PX 1', 'SET lasting 1 PX 1000000', 'RPUSH queue a', 'DEL after');
poll_until(sub { $kvd->call(qw(PTTL lasting)) < 999_000 });
my $began = Kvd::Test::now();
is_copy($way->start(qw(--format json)), 'the same command continues');
cmp_ok(in_redis('PTTL lasting'), '<=', 999_000 + 1000 * (Kvd::Test::now() - $began),
	'a TTL counts from its write, not from the round');
if (has_lua()) {
	my $library = sub { "#!lua name=$_[0]\nredis.register_function('f', function() return '$_[0]' end)" };
	in_kvd([ qw(FUNCTION LOAD), $library->('one') ]);
	$way->end('KILL');
	$way->start->wait_round->end('KILL');
	is(in_redis('FCALL f 0'), 'one', 'a function');
	$way->start(qw(--format json))->wait_round;
	in_kvd('FUNCTION DELETE one', [ qw(FUNCTION LOAD), $library->('two') ]);
}
in_kvd('SET last 1');
is($way->end('TERM'), 0, 'SIGTERM ends kvctl') or diag $way->said;
is_copy($way, '... after a last round');
is(in_redis('FCALL f 0'), 'two', '... which has the functions') if has_lua();
is(in_redis('EXISTS kvd:export'), 0, '... and deletes the marker');
is(join(' ', sort keys %{ decode_json($way->printed) }), 'keys rounds time_ms', '--format json');

say_why('kvctl deletes nothing without --replace.');
in_redis('SELECT 2', 'SET theirs 1');
refuses(way(), [], qr/\A4 .* has \d+ keys already; empty it or add --replace/, 'a Redis with keys');
if (has_terminal()) {
	my $r = on_terminal({ answer => "n\n" }, way()->command('--replace'));
	like("$r->{code} $r->{screen}", qr/\A1 .*This deletes \d+ keys .* \d+ other client.*nothing was done/s,
		'a question');
	is(in_redis('SELECT 2', 'EXISTS theirs'), 1, '... and no is no');
}
is_copy($way->start('--replace'), '--replace');
$way->end('KILL');
refuses(way(), [qw(--prefix p:)], qr/\A4 .*another prefix or database.*--replace/, 'other options');
in_kvd('SET unseen 1');
$node->kvctl(qw(history --compact now))->{code} == 0 or die "compact has failed\n";
refuses(way(), [], qr/\A4 .*history no longer has.*--replace/, 'a cursor that is too old');
in_redis('FLUSHALL', 'RPUSH kvd:export x');
refuses(way(), [], qr/\A4 .*that kvctl has not written/, 'a foreign key in place of the marker');

say_why('Nobody else may write.');
for my $write ('SET theirs 1', [ 'EVAL', 'redis.call("LPOP", "queue")', 0 ]) {
	$way = fresh()->start->wait_round;
	in_redis('GET last', 'SAVE');
	$way->wait_round;
	in_redis($write);
	my $before = redis_has();
	in_kvd('SET theirs 2', 'RPUSH queue b');
	like($way->verdict, qr/\A4 .*somebody else has written to Redis; Redis has the state of/s, 'a write ends kvctl');
	my $after = redis_has();
	delete @$_{ '0 kvd:export', '0 p:nudge' } for $before, $after;
	is_deeply($after, $before, '... and nothing is overwritten');
}
refuses(way(), [], qr/\A4 .*somebody else has written/, 'it does not continue');

say_why('A part of the keys.');
in_kvd('SELECT 1', 'SET p:[a] 1', 'SET p:b 1', 'SET q 1');
in_redis('FLUSHALL', 'SELECT 2', 'SET other 1', 'SET p:old 1');
$way = way(url => "redis://127.0.0.1:$redis->{port}/2", database => 2,
	nudge => sub { in_kvd('SELECT 1', 'SET p:b 1') });
my $keys = sub { $way->wait_round; join ' ', sort keys %{ redis_has() } };
$way->start(qw(--database 1 --prefix p: --replace));
is($keys->(), '2 kvd:export 2 other 2 p:[a] 2 p:b', '--replace deletes only the chosen keys');
in_kvd('SET p:zero 1', 'SELECT 1', 'FLUSHDB', 'SET p:b 1', 'SET q 2');
is($keys->(), '2 kvd:export 2 other 2 p:b', '... and so does FLUSHDB');
is($way->end('INT'), 0, 'Ctrl-C');
in_kvd('FLUSHALL', 'SET first 1');

in_redis('FLUSHALL');
$node->kvctl(qw(user add reader p:=r))->{code} == 0 or die "cannot add a user\n";
{
	local @ENV{qw(KVD_USER KVD_PASSWORD)} = ('reader', $node->kvctl(qw(user passwd reader))->{out} =~ s/\n//r);
	refuses(way(), [], qr/\A4 .*reader/, 'a user who may not read all keys');
	is(way()->start(qw(--prefix p:))->wait_round->end('INT'), 0, '... can export its own');
}

say_why('Redis refuses, or is away.');
$way = fresh()->start->wait_round;
in_redis('CONFIG SET maxmemory 1');
in_kvd('SET during 1');
$way->wait_said(qr/OOM .*kvctl tries again/);
in_kvd('SET later 1');
in_redis('CONFIG SET maxmemory 0');
is_copy($way, 'a full Redis gets the round later');
in_redis('SAVE');
in_kvd('SET unsaved 1');
$way->wait_round;
$redis->stop('KILL');
in_kvd('DEL first');
$redis->start('--save', '');
is_copy($way, 'a Redis that restarts from an older file');
$redis->stop('KILL');
like($way->end('INT') . ' ' . $way->said, qr/\A3 .*Redis has the state of.*the same command continues/s,
	'an end without Redis');
like(way()->start->verdict, qr/\A3 .*Redis.*$redis->{port}/, 'a start without Redis');
$redis->start('--save', '');
in_redis('SET theirs 1');
refuses(way(), [], qr/\A4 .*somebody else has written/, 'a write after a restart of Redis');

in_redis('FLUSHALL', 'CONFIG SET maxmemory 100mb maxmemory-policy allkeys-lru');
refuses(way(), [], qr/\A4 .*maxmemory-policy is allkeys-lru/, 'a Redis that may evict any key');
in_redis('CONFIG SET maxmemory-policy volatile-lru');
in_kvd('SET volatile 1 EX 1000');
$way = way()->start->wait_round;
in_redis('CONFIG SET maxmemory 1', 'PING', 'CONFIG SET maxmemory 0');
in_kvd('SET more 1');
like($way->verdict, qr/\A4 .*has evicted 1 of its keys/s, 'an eviction');
refuses(way(), [], qr/\A4 .*--replace/, '... is not continued');

my $user = sub {
	in_redis("ACL SETUSER u reset on >pw ~* +\@all @_");
	return fresh(url => "redis://u:pw\@127.0.0.1:$redis->{port}");
};
refuses($user->('-multi'), [], qr/\A4 .*NOPERM.*multi/, 'a denied MULTI');
$way = $user->('-acl')->start->wait_round;
is(scalar(() = $way->said =~ /cannot notice writes of others/g), 1, 'a denied ACL CAT is a warning');
in_redis('ACL SETUSER u -sadd');
in_kvd('MULTI', 'SET half 1', 'SADD denied a', 'EXEC');
like($way->verdict, qr/\A4 .*key "denied": .*NOPERM/s, 'a denied command');
is(in_redis('EXISTS half'), 0, '... drops its whole round');
refuses(fresh(url => "redis://u:wrong\@127.0.0.1:$redis->{port}"), [], qr/\A4 .*WRONGPASS/, 'a wrong password');
in_redis('REPLICAOF 127.0.0.1 ' . keep_port());
refuses(way(), [], qr/\A4 .*is a replica: name its master/, 'a replica');
in_redis('REPLICAOF NO ONE');
like(way(url => 'dump.rdb')->start->verdict, qr/\A2 .*--follow needs a running server/, 'a file');

$way = fresh()->start->wait_round;
in_kvd('HSET timed f v', 'HEXPIRE timed 1000 FIELDS 1 f');
if (in_redis('COMMAND INFO hpexpire')->[0]) {
	$way->wait_round;
	cmp_ok(in_redis('HTTL timed FIELDS 1 f')->[0], '>', 0, 'the TTL of a field');
	$way->end('KILL');
} else {
	like($way->verdict, qr/\A4 .*key "timed": .*TTLs, which need Redis 7.4.*HPERSIST.*once that is mended/s,
		'the TTL of a field');
}
in_kvd('FLUSHALL', 'SET first 1');

say_why('Large rounds.');
{
	local $ENV{KVD_TEST_EXPORT_TRANSACTION_BYTES} = 20_000;
	my $execs = sub { (in_redis('INFO commandstats') =~ /^cmdstat_exec:calls=(\d+)/m)[0] };
	$way = fresh()->start->wait_round;
	$way->end('KILL');
	in_kvd('SELECT 1', [ 'RPUSH', 'long', 1 .. 100_000 ]);
	my $before = $execs->();
	is_copy($way->start, 'a round above the limit');
	cmp_ok($execs->() - $before, '>', 20, '... goes as several transactions');
	like($way->said, qr/key "long": each change copies all of its 100000 elements/, '... and kvctl names the slow key');
	in_redis('ACL SETUSER default -sadd');
	in_kvd('SELECT 1', 'MULTI', 'RPUSH long x', 'SADD denied a', 'EXEC');
	like($way->verdict, qr/\A4 .*Redis has only a part of the data/s, 'such a round fails halfway');
	in_redis('ACL SETUSER default +sadd');
	refuses(way(), [], qr/\A4 .*only a part of the data.*--replace/, '... and is not continued');
	in_kvd('FLUSHALL', 'SET first 1');
}
{
	local $ENV{KVD_TEST_EXPORT_CHANGES_BYTES} = 10_000;
	$way = fresh()->start->wait_round;
	in_kvd([ 'MSET', map { ("key $_", 1) } 1 .. 1000 ]);
	like($way->verdict, qr/\A4 .*names of the changed keys take more than/s, 'the table of changed keys is bounded');
}
my $proxy = Kvd::Proxy->start(kvd => '127.0.0.1:' . $node->port, redis => "127.0.0.1:$redis->{port}");
fresh()->start->wait_round->end('KILL');
in_kvd(map { [ 'HSET', "job:$_", qw(a 1 b 2 c 3) ] } 1 .. 10_000);
$way = Kvd::WayBack->new([ kvd_bin('kvctl'), '-p', $proxy->port('kvd') ], $redis,
	url => 'redis://127.0.0.1:' . $proxy->port('redis'));
$proxy->set($_, delay => 1) for qw(kvd redis);
$way->start->wait_said(qr/^following/m)->end('KILL');
is(in_redis('EXISTS job:1 job:10000'), 2, '10,000 changed hashes');
cmp_ok($proxy->counts(qw(kvd redis))->{round_trips}, '<=', 100, '... need few round trips');
{
	my $before = $proxy->counts('kvd')->{round_trips};
	in_redis('FLUSHALL');
	$way->start->wait_said(qr/^following/m);
	is(in_redis('DBSIZE'), (in_kvd('DBSIZE'))[0] + 1, 'a first copy of these hashes');
	cmp_ok($proxy->counts('kvd')->{round_trips} - $before, '<=', 200, '... needs few round trips, too');

	$before = $proxy->counts('redis')->{there};
	my $sent = sub { $proxy->counts('redis')->{there} - $before };
	$proxy->set('redis', delay => 20);
	in_kvd([ 'MSET', map { ("wide $_", 'x' x 300_000) } 1 .. 40 ]);
	$way->wait_for(sub { $sent->() > 100_000 }, 'the first value');
	$proxy->set('redis', hold => 'back');
	ok($way->wait_for(sub { $sent->() > 4_000_000 }, '4 MB'), 'a round sends megabytes before it waits for Redis');
	$proxy->heal;
	$way->wait_for(sub { in_redis([ 'EXISTS', 'wide 40' ]) }, 'the round')->end('KILL');
	in_kvd([ 'DEL', map {"wide $_"} 1 .. 40 ]);
}

# Each answer of Redis takes 0.2 s. So the first copy and the round take more than a second on any machine.
in_kvd('CONFIG RESETSTAT', [ 'MSET', map { ("wide $_", 'x' x 1_100_000) } 1 .. 10 ]);
$proxy->set('redis', delay => 100);
$way->start->wait_said(qr/^following/m)->end('KILL');
like($kvd->call(qw(INFO commandstats)), qr/^cmdstat_kvd\|revert:/m, 'a long round pins its revision');
in_redis('FLUSHALL');
$way->start->wait_for(sub { in_redis('DBSIZE') > 1 }, 'the first keys');
$proxy->set('redis', hold => 'back');
in_redis('SET theirs 1');
ok(!$way->marker->{whole}, 'the marker of a first copy is not whole');
$proxy->heal;
like($way->verdict, qr/\A4 .*somebody else has written.*only a part/s, 'a write during the first copy ends kvctl');
$proxy->stop;
if (has_lua() && in_redis('INFO server') !~ /^valkey_version/m) {
	$way = fresh()->start->wait_round;
	in_kvd([ qw(FUNCTION LOAD), "#!lua name=valkey\nserver.register_function('g', function() return 1 end)" ]);
	like($way->end('INT') . ' ' . $way->said, qr/\A4 .*only a part of the data/s, 'an error inside EXEC');
	is(0 + ($way->marker->{whole} // 1), 0, '... is noted in the marker');
	in_kvd('FUNCTION DELETE valkey');
}

say_why('kvd is replaced.');
in_kvd('FLUSHALL', 'SET first 1');
my $backups = test_dir() . '/backups';
$node->kvctl('backup', $backups)->{code} == 0 or die "backup has failed\n";
in_kvd('SET first 2');
my $port = keep_port();
$node->append_conf(port => $port);
$node->restart;
$kvd = Kvd::Redis->new($node->port);
$way = fresh()->start->wait_round;
$node->stop;
$node = Kvd::Test->new('restored');
run_command(kvd_bin('kvd'), '-D', $node->dir, '--restore', $backups)->{code} == 0 or die "restore has failed\n";
$node->append_conf(port => $port);
$node->start;
like($way->verdict, qr/\A4 .*another cluster/s, 'a restored backup ends kvctl');
is(in_redis('GET first'), 2, '... and Redis keeps the newer data');
refuses(way(), [], qr/\A4 .*restored from a backup/, '... also at the next start');
$kvd = Kvd::Redis->new($node->port);

say_why('A target without FLUSHDB.');
for my $case ((map { [ $_, '--rename-command', 'FLUSHDB', '' ] } $redis->{program}, $LAUNCHER),
	[ $redis->{program}, qw(--user default on nopass ~* &* +@all -flushdb) ]) {
	my ($program, @arguments) = @$case;
	my $target = Kvd::Launcher->new($program)->start('--save', '', @arguments);
	$target->ask('SET theirs 1', 'SELECT 1', 'SET theirs 1');
	in_kvd('FLUSHALL', 'SET flushed 1', 'SELECT 1', 'SET flushed 1');
	$way = Kvd::WayBack->new($node, $target, nudge => sub { in_kvd('SET p:nudge 1') })->start('--replace');
	is_copy($way, "--replace into $program @arguments");
	in_kvd('FLUSHALL', 'SET later 1');
	is_copy($way, '... and a FLUSHALL arrives');
	is($way->end('INT'), 0, '... and it ends well') or diag $way->said;
	$target->stop;
}

say_why('kvd-redis-server, on either side.');
my $launcher = Kvd::Launcher->new($LAUNCHER)->start;
$way = Kvd::WayBack->new($node, $launcher, nudge => sub { in_kvd('SET p:nudge 1') })->start->wait_round;
in_kvd('FLUSHDB', [ 'MSET', map { ("key $_", 1) } 1 .. 30_000 ], 'SELECT 1', 'RPUSH list a', 'XADD stream 1-1 a b');
is_copy($way, 'as the target');
$launcher->ask('SET theirs 1');
in_kvd('SET more 1');
like($way->verdict, qr/\A4 .*somebody else has written/s, '... which nobody else may write');
my @inside = ('sh', '-c', 'cd "$0" && exec "$@"', $launcher->{dir}, kvd_bin('kvctl'), qw(-D kvd-data));
like(Kvd::WayBack->new(\@inside, $launcher)->start('--replace')->verdict, qr/\A2 .*the kvd that kvctl reads/,
	'not as both');
in_redis('FLUSHALL');
$way = Kvd::WayBack->new(\@inside, $redis, nudge => sub { $launcher->ask('SET p:nudge 1') })->start->wait_round;
$launcher->restart->ask('SET restarted 1');
$way->wait_round;
is(in_redis('EXISTS theirs restarted'), 2, 'as the source, through a restart');
$launcher->stop;
in_redis('SET back 1');
like($way->verdict, qr/\A4 .*somebody else has written/s, 'kvctl notices a write while kvd is away');
$node->stop;

my $shards = Kvd::Shards->new(2)->start;
refuses(Kvd::WayBack->new($shards->node('a'), $redis), ['--replace'], qr/\A4 .*does not work with shards/, 'shards');
done_testing;
