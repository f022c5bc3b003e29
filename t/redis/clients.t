#!/usr/bin/perl
#
# clients.t - the programs that people use with Redis work with kvd as they are.
#
# Why so: libraries ask for versions, roles and settings before the first command, and give up when an answer is not
# what they know. No recorded bytes show that: only the library itself does. Each one that is installed stores, reads,
# counts, pipelines, runs a transaction and walks all keys, and must say the same as all others. For those of npm,
# NODE_PATH says where they are, unless src/tools/test_deps has installed them.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use Time::HiRes qw(time);
use Kvd::Test;
use Kvd::Redis ();

my $node = Kvd::Test->new('main')->init->start;
my $port = $node->port;
my $dir = test_dir();

# What each program has to print.
my $wanted = <<'END';
set OK
get v
binary 00ff0d0a
incr 1 43
expiry 100
pipeline OK v null
multi OK 2 null
watch nothing done
error ERR value is not an integer or out of range
keys 300
END

my $python = <<'END';
import redis, sys
c = redis.Redis(port=int(sys.argv[1]), db=int(sys.argv[2]), client_name='python')
def text(x): return 'null' if x is None else x.decode() if isinstance(x, bytes) else 'OK' if x is True else str(x)
print('set', text(c.set('k', 'v')))
print('get', text(c.get('k')))
c.set('b', bytes([0, 255, 13, 10]))
print('binary', c.get('b').hex())
print('incr', c.incr('n'), c.incrby('n', 42))
c.set('e', 1, ex=100)
print('expiry', c.ttl('e'))
p = c.pipeline(transaction=False)
p.set('k', 'v').get('k').get('no')
print('pipeline', *map(text, p.execute()))
p = c.pipeline()
p.set('m', 1).incr('m').get('no')
print('multi', *map(text, p.execute()))
p = c.pipeline()
p.watch('m')
c.set('m', 5)
p.multi()
p.set('m', 6)
try: print('watch', p.execute())
except redis.WatchError: print('watch nothing done')
try: c.incr('k')
except redis.ResponseError as e: print('error ERR', e)
p = c.pipeline(transaction=False)
for i in range(300): p.set('key:%d' % i, i)
p.execute()
print('keys', len(set(c.scan_iter('key:*', count=50))))
with c.lock('lock', timeout=50) as lock: # by scripts of its own
    assert not c.lock('lock', blocking=False).acquire()
    assert lock.extend(50) and c.ttl('lock') > 50 and lock.reacquire() and c.ttl('lock') <= 50
assert c.get('lock') is None
from redis.sentinel import Sentinel
print('sentinel', text(Sentinel([('127.0.0.1', int(sys.argv[1]))]).master_for('mymaster').set('s', 1)))
END

my $ioredis = <<'END';
const Redis = require(process.argv[4]);
const c = new Redis({ port: +process.argv[2], db: +process.argv[3], connectionName: 'node' });
const text = x => x === null ? 'null' : String(x);
const say = (...x) => console.log(x.map(text).join(' '));
(async () => {
  say('set', await c.set('k', 'v'));
  say('get', await c.get('k'));
  await c.set('b', Buffer.from([0, 255, 13, 10]));
  say('binary', (await c.getBuffer('b')).toString('hex'));
  say('incr', await c.incr('n'), await c.incrby('n', 42));
  await c.set('e', 1, 'EX', 100);
  say('expiry', await c.ttl('e'));
  say('pipeline', ...(await c.pipeline().set('k', 'v').get('k').get('no').exec()).map(x => x[1]));
  say('multi', ...(await c.multi().set('m', 1).incr('m').get('no').exec()).map(x => x[1]));
  const other = c.duplicate();
  await c.watch('m');
  await other.set('m', 5);
  say('watch', await c.multi().set('m', 6).exec() === null ? 'nothing done' : 'done');
  say('error', await c.incr('k').catch(e => e.message));
  const p = c.pipeline();
  for (let i = 0; i < 300; i++) p.set('key:' + i, i);
  await p.exec();
  const keys = new Set();
  for await (const some of c.scanStream({ match: 'key:*', count: 50 })) some.forEach(k => keys.add(k));
  say('keys', keys.size);
  const s = new Redis({ sentinels: [{ host: '127.0.0.1', port: +process.argv[2] }], name: 'mymaster' });
  say('sentinel', await s.set('s', 1));
  s.disconnect();
  c.disconnect();
  other.disconnect();
})().catch(e => { console.log(e); process.exit(1); });
END

my $node_redis = <<'END';
const { createClient, commandOptions, RESP_TYPES } = require(process.argv[4]);
const url = `redis://127.0.0.1:${process.argv[2]}/${process.argv[3]}`;
const text = x => x === null ? 'null' : String(x);
const say = (...x) => console.log(x.map(text).join(' '));
(async () => {
  const c = await createClient({ url, name: 'node' }).on('error', e => { console.log(e); process.exit(1); }).connect();
  say('set', await c.set('k', 'v'));
  say('get', await c.get('k'));
  await c.set('b', Buffer.from([0, 255, 13, 10]));
  const b = commandOptions ? await c.get(commandOptions({ returnBuffers: true }), 'b')
    : await c.withTypeMapping({ [RESP_TYPES.BLOB_STRING]: Buffer }).get('b');
  say('binary', b.toString('hex'));
  say('incr', await c.incr('n'), await c.incrBy('n', 42));
  await c.set('e', '1', { EX: 100 });
  say('expiry', await c.ttl('e'));
  say('pipeline', ...await Promise.all([c.set('k', 'v'), c.get('k'), c.get('no')]));
  say('multi', ...await c.multi().set('m', '1').incr('m').get('no').exec());
  const other = await createClient({ url }).connect();
  await c.watch('m');
  await other.set('m', '5');
  say('watch', await c.multi().set('m', '6').exec().then(() => 'done', () => 'nothing done'));
  say('error', await c.incr('k').catch(e => e.message));
  await Promise.all([...Array(300).keys()].map(i => c.set('key:' + i, String(i))));
  const keys = new Set();
  for await (const some of c.scanIterator({ MATCH: 'key:*', COUNT: 50 })) [].concat(some).forEach(k => keys.add(k));
  say('keys', keys.size);
  await c.quit();
  await other.quit();
})().catch(e => { console.log(e); process.exit(1); });
END

my $hiredis = <<'END';
#include <hiredis/hiredis.h>
#include <stdlib.h>
#include <string.h>
static redisContext *c;
static void say(const char *what, redisReply *r)
{
	if (what != NULL) printf("%s", what);
	if (r == NULL) { printf(" %s\n", c->errstr); exit(1); }
	if (r->type == REDIS_REPLY_INTEGER) printf(" %lld", r->integer);
	else if (r->type == REDIS_REPLY_NIL) printf(" null");
	else if (r->type == REDIS_REPLY_ARRAY) for (size_t i = 0; i < r->elements; i++) say(NULL, r->element[i]);
	else printf(" %s", r->str);
}
#define DO(...) redisCommand(c, __VA_ARGS__)
int main(int argc, char **argv)
{
	redisReply *r, *cursor;
	redisContext *own;
	long keys = 0;
	c = redisConnect("127.0.0.1", atoi(argv[1]));
	if (argc < 3 || c == NULL || c->err) return 1;
	DO("SELECT %s", argv[2]);
	say("set", DO("SET k v"));
	say("\nget", DO("GET k"));
	DO("SET b %b", "\0\377\r\n", (size_t) 4);
	r = DO("GET b");
	printf("\nbinary ");
	for (size_t i = 0; i < (size_t) r->len; i++) printf("%02x", (unsigned char) r->str[i]);
	say("\nincr", DO("INCR n"));
	say("", DO("INCRBY n 42"));
	DO("SET e 1 EX 100");
	say("\nexpiry", DO("TTL e"));
	redisAppendCommand(c, "SET k v");
	redisAppendCommand(c, "GET k");
	redisAppendCommand(c, "GET no");
	printf("\npipeline");
	for (int i = 0; i < 3; i++) { redisGetReply(c, (void **) &r); say("", r); }
	DO("MULTI"); DO("SET m 1"); DO("INCR m"); DO("GET no");
	say("\nmulti", DO("EXEC"));
	DO("WATCH m");
	own = c;
	c = redisConnect("127.0.0.1", atoi(argv[1]));
	DO("SELECT %s", argv[2]); DO("SET m 5");
	redisFree(c);
	c = own;
	DO("MULTI"); DO("SET m 6");
	r = DO("EXEC");
	printf("\nwatch %s", r->type == REDIS_REPLY_NIL ? "nothing done" : "done");
	say("\nerror", DO("INCR k"));
	for (int i = 0; i < 300; i++) redisAppendCommand(c, "SET key:%d %d", i, i);
	for (int i = 0; i < 300; i++) redisGetReply(c, (void **) &r);
	cursor = DO("SCAN 0 MATCH key:* COUNT 50");
	for (;;) {
		keys += (long) cursor->element[1]->elements;
		if (strcmp(cursor->element[0]->str, "0") == 0) break;
		cursor = DO("SCAN %s MATCH key:* COUNT 50", cursor->element[0]->str);
	}
	printf("\nkeys %ld\n", keys);
	return 0;
}
END

# Runs a client. Its TTL of 100 s counts as right if no more of it has passed than the whole program took.
sub run_client
{
	my $began = time;
	my $r = run_command(@_);
	my $least = int(100.5 - (time - $began));
	$r->{out} =~ s/^expiry +\K(\d+)$/$1 >= $least && $1 < 100 ? 100 : $1/me;
	return $r;
}

# Each in a database of its own.
my $database = 0;
sub works
{
	my ($name, $program, @more) = @_;
	my $r = run_client(@$program, $port, ++$database, @more);
	my ($found) = $r->{out} =~ s/^sentinel (.*)\n//m ? $1 : 'OK'; # clients that look for the leader find it
	is($r->{out} . $found, "${wanted}OK", $name) or diag("exit code $r->{code}: $r->{err}");
	return;
}

my $cli = (grep {-x} map {"$_/redis-cli"} split /:/, $ENV{PATH})[0];
SKIP: {
	skip 'redis-cli is not installed', 5 if !$cli;
	my $r = run_command($cli, '-p', $port, 'SET', 'k', 'a b');
	is($r->{out}, "OK\n", 'redis-cli');
	is(run_command($cli, '-3', '-p', $port, 'GET', 'k')->{out}, "a b\n", '... with RESP3');
	$r = run_command({ stdin => "help get\nget k\n" }, $cli, '-p', $port);
	like($r->{out}, qr/Returns the value of a key\..*^a b$/ms, '... has help');
	$r = run_command({ stdin => join '', map {"SET pipe:$_ $_\r\n"} 1 .. 1000 }, $cli, '-p', $port, '--pipe');
	like($r->{out}, qr/errors: 0, replies: 1000/, '... --pipe');
	is(scalar(split /\n/, run_command($cli, '-p', $port, '--scan', '--pattern', 'pipe:*')->{out}), 1000, '... --scan');
}

spew("$dir/client.py", $python);
my $with = Kvd::Redis::python_with('redis');
SKIP: {
	skip 'redis-py is not installed', 1 if !$with;
	works('redis-py', [ $with, "$dir/client.py" ]);
}

spew("$dir/ioredis.js", $ioredis);
spew("$dir/redis.js", $node_redis);
for my $module (qw(ioredis ioredis5 redis redis4)) {
	SKIP: {
		my @node = Kvd::Redis::node_with($module) or skip "$module is not installed", 1;
		works("$module of npm", [ @node, "$dir/" . ($module =~ /\A(ioredis|redis)/)[0] . '.js' ], $module);
	}
}

spew("$dir/client.c", $hiredis);
SKIP: {
	my $r = run_command($ENV{CC} || 'cc', '-o', "$dir/client", "$dir/client.c", '-lhiredis');
	skip 'hiredis is not installed', 1 if $r->{code} != 0;
	$r = run_client("$dir/client", $port, ++$database);
	is($r->{out} =~ s/  +/ /gr, $wanted, 'hiredis') or diag("exit code $r->{code}: $r->{err}");
}
is($node->stop, 0, 'stop');
done_testing;
