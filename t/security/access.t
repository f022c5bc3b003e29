#!/usr/bin/perl
#
# access.t - every command, every right, every protocol.
#
# Why so: rights are worth nothing if one way in forgets them. So users that have one right each try all that the binary
# protocol, Redis', HTTP and etcd's API have, and the test knows from the documented rules which must be refused. What
# is new fails here until it has a line; what has none in the server's own table is refused to all but administrators.
#
use strict;
use warnings;
use Test::More;
use FindBin;
use lib "$FindBin::Bin/..";
use MIME::Base64;
use Kvd::Etcd;
use Kvd::Http;
use Kvd::Locks;
use Kvd::Proto qw(:all);
use Kvd::Rdb qw(payload);
use Kvd::Redis;
use Kvd::Test;

$ENV{HOME} = test_dir(); # no ~/.kvpass
my $node = Kvd::Test->new('main')->init(login_timeout => '10min')->start; # also on a machine that stands still

# What each user may do, of these: r w (all keys), m(onitor), b(ackup), s(cript), a(dmin).
my %may = (reader => 'r', writer => 'w', both => 'rw', monitor => 'm', backup => 'b', nobody => '', coder => 's',
	boss => 'rwmbsa');
my %grant = (reader => ['=r'], writer => ['=w'], both => ['=rw'], monitor => ['--monitor'], backup => ['--backup'],
	nobody => [], coder => ['--script'], boss => ['--admin']);
my %password;
for my $user (sort keys %may) {
	my $r = run_command(kvd_bin('kvctl'), '-D', $node->dir, 'user', 'add', $user, @{ $grant{$user} });
	is($r->{code}, 0, "user $user") or diag $r->{err};
	chomp($password{$user} = $r->{out});
}
is(run_command(kvd_bin('kvctl'), '-D', $node->dir, 'auth', 'required')->{code}, 0, 'everybody has to log in');

sub allowed
{
	my ($user, $needs) = @_;
	return !grep { index($may{$user}, $_) < 0 } split //, $needs;
}

# --- the binary protocol: command, payload, needs ------------------------------------------------------------
# What is refused for another reason, whoever asks, is never DENIED.
my $read = pack 'C x3 V Q<', 0, 0, 0;
my $write = pack 'C x3 V', 0, 0;
my $range = $read . pack('Q< V V V V V', 0, 0, 0, 0, 1, 1) . 'az';
sub one_op
{
	my ($kind, $cond, $value) = @_;
	return pack('C C x2 V V V', $kind, $cond, 1, length $value, 0) . "k$value";
}
my @kv = (
	[ HISTORY => history_payload('k'), 'r' ], [ GET => get_payload('k', at => 1), 'r' ],
	[ ELEMENTS => $read . "\0" x 32 . 'k', 'r' ], [ CALL => "\0" x 8 . Kvd::Redis::encoded('PING'), '' ],
	[ COMPACT => pack('x8 Q<', 1 << 62), 'a' ],
	[ PING => '', '' ], [ PUT => $write . one_op(1, 0, 'v'), 'w' ], [ PUT => $write . one_op(1, 2, 'v'), 'rw' ],
	[ GET => $read . 'k', 'r' ], [ MGET => $read . pack('V V V', 1, 0, 1) . 'k', 'r' ],
	[ DELETE => $write . one_op(2, 0, ''), 'w' ], [ INCR => $write . one_op(3, 0, pack 'q<', 1), 'rw' ],
	[ BATCH => $write . pack('V x4', 1) . one_op(1, 0, 'v'), 'w' ], [ SCAN => $range, 'r' ],
	[ COUNT => $range, 'r' ], [ ESTIMATE => $range, 'r' ],
	[ WATCH => pack('V4 Q< V V V3 Q<', 0, 1, 0, 0, 0, 1, 0, 1, 1, 0, 0) . 'k', 'r' ],
	[ DELETE_RANGE => $write . pack('V V V V', 0, 4, 1, 0) . 'y', 'rw' ],
	[ SESSION => pack('C x3 V Q<', 0, 0, 1000), 'w' ], [ STATS => 'client.', 'm' ], [ CONFIG => pack('V', 0), 'm' ],
	[ CONFIG => pack('V', 3), 'a' ], [ CHECKPOINT => pack('V V', 0, 0), 'a' ],
	[ CLUSTER => pack('C x3 V v v', 0, 0, 0, 0), 'm' ], [ CLUSTER => pack('C C x2 V v v', 4, 1, 0, 0, 0), 'a' ],
	[ LEASE => lease_payload('grant', ttl => 1000), 'w' ], [ LEASE => lease_payload('renew', id => 1), 'w' ],
	[ LEASE => lease_payload('revoke', id => 1), 'w' ], [ LEASE => lease_payload('list'), '' ],
	[ LOCK => lock_payload('holder', name => 'l'), 'r' ], [ LOCK => lock_payload('list'), '' ],
	[ LOCK => lock_payload('release', name => 'l', lease => 1), 'w' ],
	[ SHARDS => '', '' ], [ USER => pack('C x3 V v', 0, 0, 0), 'a' ], [ USER => pack('C x3 V v', 5, 0, 0), '' ],
	[ LOG_READ => '', 'b' ], [ SNAPSHOT_OPEN => '', 'b' ], [ SNAPSHOT_READ => '', 'b' ], [ SHARD_STEP => '', 'a' ],
	[ SHARD_READ => '', 'b' ], [ SHARD_MAP => pack('C x3 V v v v', 0, 0, 0, 0, 0), 'm' ],
	[ SHARD_MAP => pack('C C x2 V v v v', 3, 1, 0, 0, 0, 0), 'a' ],
	[ HOLD => '', 'b' ], [ ETCD => '', '' ], [ AUTH => '', '' ], [ HELLO => '', '' ]);
my %number = (%CMD, %NODE_CMD);
my %tried = map { $_->[0] => 1 } @kv;
is_deeply([ grep { !$tried{$_} } sort keys %number ], [], 'every command of the binary protocol is tried');

sub try_kv
{
	my ($user) = @_;
	my @wrong;
	for my $case (@kv) {
		my ($command, $payload, $needs) = @$case;
		my $c = $node->client(user => $user, password => $password{$user});
		my $status = $c->call($number{$command}, $payload)->{status};
		push @wrong, "$command: $status" if ($status eq 'DENIED') == allowed($user, $needs);
	}
	return @wrong;
}

# --- Redis: needs, then requests that need it ----------------------------------------------------------------
# Without shards there are no slots to count keys in: refused to all.
my %redis = (
	'' => [
		'PING', 'ECHO x', 'TIME', 'ROLE', 'ACL WHOAMI', 'COMMAND', 'COMMAND COUNT', 'COMMAND DOCS get',
		'COMMAND GETKEYS GET k', 'COMMAND GETKEYSANDFLAGS GET k', 'COMMAND INFO get', 'COMMAND LIST', 'SCRIPT FLUSH',
		'SCRIPT EXISTS x',
		"SCRIPT LOAD returnredis.call('incrby',KEYS[1],ARGV[1])", 'EVALSHA_RO x 0', 'EVAL_RO x -1',
		'SCRIPT DEBUG NO', 'KVD SCRIPTS SCRIPT FLUSH', 'FUNCTION FLUSH', 'INFO', 'CLIENT GETNAME',
		'CLIENT LIST', 'KVD CLIENTS', 'KVD PROGRAMS LIST', 'KVD HOTKEYS', 'KVD HOTTEST 1', 'KVD USAGE ALL k 1',
		'CLIENT ID', 'CLIENT INFO', 'CLIENT REPLY ON', 'CLIENT SETINFO LIB-NAME x', 'CLIENT SETNAME x', 'CLUSTER INFO',
		'CLUSTER KEYSLOT k', 'CLUSTER COUNTKEYSINSLOT 1', 'CLUSTER MYID', 'CLUSTER NODES', 'CLUSTER SHARDS',
		'CLUSTER SLOTS', 'ASKING', 'READONLY',
		'READWRITE', 'KVD AUTH x', 'KVD SHARD x', 'SENTINEL GET-MASTER-ADDR-BY-NAME kvd', 'SENTINEL MASTER kvd',
		'SENTINEL GET-PRIMARY-ADDR-BY-NAME kvd', 'SENTINEL PRIMARY kvd', 'SENTINEL PRIMARIES',
		'SENTINEL CKQUORUM kvd', 'SENTINEL MYID', 'SUBSCRIBE +tilt', 'UNSUBSCRIBE', 'PSUBSCRIBE +tilt', 'PUNSUBSCRIBE',
		'SUNSUBSCRIBE', 'PUBSUB CHANNELS', 'PUBSUB SHARDCHANNELS', 'PUBSUB NUMPAT', 'CLIENT TRACKING OFF',
		'CLIENT CACHING YES', 'CLIENT GETREDIR', 'CLIENT TRACKINGINFO', 'KVD LISTEN 0 c', 'KVD UNLISTEN 0 c',
		'KVD ONCE x', 'KVD SETTLE x', 'KVD CACHES', 'KVD LOGIN x y', 'KVD MAP', 'KVD MAY GET',
		'KVD WRITTEN', 'KVD TERM', 'KVD TRY FIRST x y', 'KVD AWAIT 0 x y', 'KVD PART x y', 'KVD CHANGES x 0 0',
		'KVD ANONYMOUS LAST', 'KVD CENSUS 0', 'KVD BATCH ALL 2 GET x', 'KVD STEP x y',
		'SENTINEL MASTERS', 'SENTINEL REPLICAS kvd', 'SENTINEL SENTINELS kvd', 'SENTINEL SLAVES kvd', 'MULTI',
		'DISCARD',
		'MULTI', 'EXEC', 'UNWATCH', 'SELECT 0', 'HELLO', 'WAIT 0 1', 'KVD PASSED', 'AUTH x y', 'RESET', 'QUIT' ],
	r => [
		'GET k', 'MGET k n', 'EXISTS k', 'TOUCH k', 'TTL k', 'PTTL k', 'EXPIRETIME k', 'PEXPIRETIME k', 'TYPE k',
		'STRLEN k', 'GETRANGE k 0 1', 'SUBSTR k 0 1', 'LCS k n', 'GETBIT k 1', 'BITCOUNT k', 'BITPOS k 1',
		'BITFIELD_RO k GET u8 0', 'OBJECT ENCODING k', 'MEMORY USAGE k', 'SCAN 0', 'KEYS *', 'DBSIZE', 'RANDOMKEY',
		'WATCH k', 'PUBSUB NUMSUB c', 'PUBSUB SHARDNUMSUB c', 'SUBSCRIBE c', 'PSUBSCRIBE c*', 'SSUBSCRIBE c' ],
	w => [ 'SET k v', 'SETEX k 100 v', 'PSETEX k 100000 v', 'MSET k 1 l 2', 'PUBLISH c m', 'SPUBLISH c m',
		'KVD PUBLISH c m' ],
	rw => [
		"EVAL ifredis.call('get',KEYS[1])==ARGV[1]thenreturnredis.call('expire',KEYS[1],ARGV[2])elsereturn0end"
			. ' 1 k v 1000',
		'EVALSHA 9a986bcc6034fd4f6b064f07ab6b02d8bd2631e2 1 k v 1000000', # the same in ms
		'SET k v NX', 'SET k v GET', 'SETNX k v', 'MSETNX k 1 l 2', 'GETSET k v', 'GETDEL k', 'GETEX k EX 100', 'DEL k',
		'UNLINK k', 'INCR n', 'INCRBY n 2', 'INCRBYFLOAT n 2', 'DECR n', 'DECRBY n 2', 'APPEND k x', 'SETRANGE k 1 x',
		'SETBIT k 1 1', 'BITOP NOT d k', 'BITFIELD k SET u8 0 1', 'EXPIRE k 100', 'PEXPIRE k 100000',
		'EXPIREAT k 99999999999', 'PEXPIREAT k 99999999999999', 'PERSIST k', 'COPY k d', 'MOVE k 1', 'RENAME l d',
		'RENAMENX k m', 'SWAPDB 0 1', 'FLUSHDB', 'FLUSHALL' ],
	s => [
		'SCRIPT KILL', 'FUNCTION KILL', 'FUNCTION LIST', 'FUNCTION STATS', 'FUNCTION DUMP', 'FCALL f 0', 'FCALL_RO f 0',
		'KVD KEEP return', has_lua() ? ('EVAL return 0', 'EVAL_RO return 0', 'SCRIPT LOAD return') : () ],
	m => [
		'INFO stats', 'INFO clients', 'CONFIG GET port', 'CLIENT NO-EVICT ON', 'LASTSAVE',
		'LATENCY LATEST', 'MODULE LIST',
		'SLOWLOG GET', 'SLOWLOG LEN', 'SLOWLOG DETAILS', 'LATENCY DOCTOR', 'LATENCY HISTORY sync',
		'LATENCY HISTOGRAM', 'KVD LIMITS', 'MONITOR' ],
	a => [
		'CONFIG SET maxmemory 0', 'CONFIG RESETSTAT', 'CLIENT KILL ID 999999', 'LATENCY RESET', 'SLOWLOG RESET', 'SAVE',
		'BGSAVE', 'CLIENT UNBLOCK 999999', 'FUNCTION LOAD x', 'FUNCTION DELETE x', 'FUNCTION RESTORE x',
		'KVD LIMIT 0 limited: QUOTA 100000', 'KVD UNLIMIT 0 limited:', 'SHUTDOWN ABORT', 'KVD SETTING slow_log_length',
		'KVD PASSWORDS nobody' ],
);
push @{ $redis{r} }, 'LINDEX q 0', 'LLEN q', 'LPOS q v', 'LRANGE q 0 1', 'XLEN x', 'XRANGE x - +', 'XREVRANGE x + -',
	'XREAD BLOCK 1 STREAMS x 0', 'XPENDING x g', 'XINFO STREAM x', 'XINFO GROUPS x', 'XINFO CONSUMERS x g',
	'KVD TRY FIRST XREAD STREAMS x 0';
push @{ $redis{rw} }, (map {"$_ q v"} qw(LPUSH RPUSH LPUSHX RPUSHX)), 'LINSERT q AFTER v v', 'LSET q 0 v', 'LREM q 1 v',
	'LTRIM q 0 1', 'LPOP q', 'RPOP q', 'LMOVE q q LEFT LEFT', 'RPOPLPUSH q q', 'LMPOP 1 q LEFT', 'ZMPOP 1 none MIN',
	(map {"$_ none 0.001"} qw(BLPOP BRPOP BZPOPMIN BZPOPMAX)), 'BLMOVE none q LEFT LEFT 0.001',
	'BRPOPLPUSH none q 0.001', 'BLMPOP 0.001 1 none LEFT', 'BZMPOP 0.001 1 none MIN', 'KVD TRY FIRST BLPOP q 0',
	'KVD RECALL ' . '0' x 48 . ' BLPOP q 0',
	'XADD x * f v', 'XDEL x 1', 'XTRIM x MAXLEN 9', 'XSETID x 1', 'XGROUP CREATE x g 0', 'XGROUP SETID x g 0',
	'XGROUP CREATECONSUMER x g c', 'XREADGROUP GROUP g c STREAMS x >', 'XACK x g 1', 'XCLAIM x g c 0 1',
	'XAUTOCLAIM x g c 0 0', 'XGROUP DELCONSUMER x g c', 'XGROUP DESTROY x g';
push @{ $redis{r} }, 'DUMP k', 'OBJECT FREQ k', 'DIGEST k';
push @{ $redis{''} }, 'WAITAOF 0 0 1', 'ACL CAT', 'ACL GENPASS', 'CLIENT NO-TOUCH OFF', 'CLUSTER MYSHARDID';
push @{ $redis{r} }, 'OBJECT IDLETIME k', 'OBJECT REFCOUNT k';
push @{ $redis{a} }, 'CLIENT PAUSE 0', 'CLIENT UNPAUSE', map {"ACL $_"} qw(USERS LIST LOG), 'GETUSER boss',
	'DRYRUN boss PING';
push @{ $redis{rw} }, 'MSETEX 1 k v KEEPTTL', 'INCREX n', 'XDELEX x IDS 1 1', 'XACKDEL x g IDS 1 1';
push @{ $redis{w} }, 'MSETEX 1 k v EX 100', 'SET k v KEEPTTL';
push @{ $redis{rw} }, 'SET k v IFEQ other', 'DELEX k IFEQ other', 'DELIFEQ k other', 'MSETEX 1 none v XX',
	'HGETDEL h FIELDS 1 none', 'HSETEX h FXX FIELDS 1 none v', 'KVD SHIFT h 9000000000000 1',
	(map {"$_ h 100 FIELDS 1 none"} qw(HEXPIRE HPEXPIRE HEXPIREAT HPEXPIREAT)),
	map {"$_ h FIELDS 1 none"} qw(HGETEX HPERSIST);
push @{ $redis{r} }, map {"$_ h FIELDS 1 none"} qw(HTTL HPTTL HEXPIRETIME HPEXPIRETIME);
push @{ $redis{r} }, 'KVD REVERT k PLAN MISSING 1 k l 0';
push @{ $redis{rw} }, 'KVD REVERT k WRITE MISSING 1 k l 0';
push @{ $redis{rw} }, 'KVD FILL filled list NEW ' . "\1\1v",
	map { "$_ restored 0 " . payload("\1\1\1v") . ' REPLACE' } qw(RESTORE RESTORE-ASKING);
push @{ $redis{r} }, (map {"$_ h"} qw(HGETALL HKEYS HVALS HLEN HRANDFIELD)),
	(map {"$_ h 0"} qw(HGET HMGET HEXISTS HSTRLEN HSCAN)), (map {"$_ s 0"} qw(SISMEMBER SMISMEMBER SSCAN)),
	(map {"$_ s"} qw(SCARD SMEMBERS SRANDMEMBER SINTER SUNION SDIFF SORT SORT_RO)), 'SINTERCARD 1 s', 'PFCOUNT p',
	'KVD VERIFY h';
push @{ $redis{rw} }, (map {"$_ h f 1"} qw(HSET HMSET HSETNX HINCRBY HINCRBYFLOAT)), 'HDEL h none', 'SADD s 1 2 3',
	'SREM s none', 'SPOP none', 'SMOVE none s 1', (map {"$_ stored s"} qw(SINTERSTORE SUNIONSTORE SDIFFSTORE)),
	'SORT s STORE stored', 'PFADD p', 'PFMERGE p';
push @{ $redis{r} }, 'ZCARD z', 'ZRANDMEMBER z', (map {"$_ z 0"} qw(ZSCORE ZMSCORE ZRANK ZREVRANK ZSCAN)),
	(map {"$_ z 0 1"} qw(ZCOUNT ZRANGE ZREVRANGE ZRANGEBYSCORE ZREVRANGEBYSCORE)),
	(map {"$_ z - +"} qw(ZLEXCOUNT ZRANGEBYLEX ZREVRANGEBYLEX)), (map {"$_ 1 z"} qw(ZUNION ZINTER ZDIFF ZINTERCARD)),
	(map {"$_ g a a"} qw(GEOPOS GEOHASH GEODIST)), 'GEOSEARCH g FROMLONLAT 1 1 BYRADIUS 1 m',
	(map { ("GEORADIUS$_ g 1 1 1 m", "GEORADIUSBYMEMBER$_ g a 1 m") } '', '_RO');
push @{ $redis{rw} }, 'ZADD z 1 a', 'ZINCRBY z 1 a', 'ZREM z none', 'ZPOPMIN none', 'ZPOPMAX none',
	'ZREMRANGEBYRANK z 8 9', 'ZREMRANGEBYSCORE z -2 -1', 'ZREMRANGEBYLEX z [y [z', 'ZRANGESTORE stored z 0 1',
	(map {"$_ stored 1 z"} qw(ZUNIONSTORE ZINTERSTORE ZDIFFSTORE)), 'GEOADD g 1 1 a',
	'GEOSEARCHSTORE stored g FROMLONLAT 1 1 BYRADIUS 1 m';
push @{ $redis{r} }, (map {"JSON.$_ j \$"} qw(GET MGET TYPE RESP STRLEN ARRLEN OBJLEN OBJKEYS), 'DEBUG MEMORY'),
	'JSON.ARRINDEX j $ 1';
push @{ $redis{rw} }, (map {"JSON.$_ j \$ 1"} qw(SET MSET MERGE NUMINCRBY NUMMULTBY ARRAPPEND ARRPOP)),
	(map {"JSON.$_ j \$ 0 1"} qw(ARRINSERT ARRTRIM)), (map {"JSON.$_ j \$.a"} qw(TOGGLE CLEAR DEL FORGET)),
	'JSON.STRAPPEND j $ "a"';
# Nodes alone send these, with internal keys, which have the keyspace in front.
my @internal = ([ "KVD VERSIONS \x01k", 'r' ], [ "KVD WATCHED \x01k 0", '' ]);

sub redis_client
{
	my ($user) = @_;
	my $c = Kvd::Redis->new($node->port);
	$c->ask([ 'AUTH', $user, $password{$user} ]);
	return $c;
}

{
	my %known = map { lc $_ => 1 } map { my @w = split / /; ($w[0], "$w[0]|" . ($w[1] // '')) }
		map { @$_ } values %redis,
		[ map { $_->[0] } @internal ];
	my @all = @{ redis_client('boss')->call(qw(COMMAND LIST)) };
	cmp_ok(@all, '>', 100, 'the names of Redis commands are found');
	is_deeply([ grep { !$known{$_} } @all ], [], 'every command of the Redis protocol is tried');
}

# These decide by their arguments, or fail for another reason first. Sentinel's channels are open to all.
my $BEYOND_DRYRUN = qr/^(?:KVD|INFO .|CLIENT KILL|ACL (?:GETUSER|DRYRUN)|EVAL\w* x |.*\+tilt)/;

sub try_redis
{
	my ($user) = @_;
	my (@wrong, $c);
	my $boss = redis_client('boss');
	# of a key that is not there some would write nothing
	$boss->ask([ qw(MSET k v l v n 1) ], [ qw(EXPIRE k 1000) ]);
	for my $case (@internal, map { my $needs = $_; map { [ $_, $needs ] } @{ $redis{$needs} } } sort keys %redis) {
		my ($line, $needs) = @$case;
		$c ||= redis_client($user);
		my ($answer) = $c->ask([ split / /, $line ]);
		push @wrong, "$line: $answer" if ($answer =~ /\A-(?:NOPERM|NOAUTH)/) == allowed($user, $needs);
		push @wrong, "DRYRUN $line" if $line !~ $BEYOND_DRYRUN
			&& ($boss->call(qw(ACL DRYRUN), $user, split / /, $line) eq 'OK') != allowed($user, $needs);
		undef $c if $line =~ /^(?:KVD|AUTH|RESET|QUIT|MONITOR|.?SUBSCRIBE c)/;
	}
	return @wrong;
}

# --- HTTP: path as the server's table has it, request, needs -----------------------------------------------
my $txn = '{"then":[{"get":"k"}]}';
my @http = (
	[ '/', GET => '/', '' ], [ '/livez', GET => '/livez', '' ], [ '/readyz', GET => '/readyz', '' ],
	[ '/leader', GET => '/leader', '' ], [ '/metrics', GET => '/metrics', 'm' ],
	[ '/metrics', HEAD => '/metrics', 'm' ],
	[ '/v1/status', GET => '/v1/status', 'm' ], [ '/v1/kv', GET => '/v1/kv/k', 'r' ],
	[ '/v1/kv', PUT => '/v1/kv/k', 'w', 'v' ], [ '/v1/kv', POST => '/v1/kv/n?incr=1', 'rw', '' ],
	[ '/v1/kv', DELETE => '/v1/kv/k', 'w' ], [ '/v1/scan', GET => '/v1/scan', 'r' ],
	[ '/v1/scan', DELETE => '/v1/scan?prefix=k', 'w' ], [ '/v1/txn', POST => '/v1/txn', 'r', $txn ],
	[ '/v1/watch', GET => '/v1/watch?key=k&wait=0s', 'r' ], [ '/v1/kv', GET => '/v1/kv/k?wait=0s', 'r' ],
	[ '/v1/history', GET => '/v1/history/k', 'r' ], [ '/v1/kv', GET => '/v1/kv/k?at=1', 'r' ],
	[ '/v1/lease', POST => '/v1/lease?ttl=1s', 'w', '' ], [ '/v1/lease', GET => '/v1/lease', '' ],
	[ '/v1/lock', GET => '/v1/lock/l', 'r' ], [ '/v1/lock', DELETE => '/v1/lock/l?lease=1', 'w' ],
	[ '/v1/shards', GET => '/v1/shards', 'm' ], [ '/v1/me', GET => '/v1/me', '' ],
	[ '/v1/elements', GET => '/v1/elements/k', 'r' ], [ '/v1/call', POST => '/v1/call', 'r', '["TYPE","k"]' ],
	[ '/v1/call', POST => '/v1/call', 'a', '["CONFIG","RESETSTAT"]' ],
	[ '/v1/slow', GET => '/v1/slow', 'm' ],
	[ '/v1/users', GET => '/v1/users', 'a' ], [ '/v1/scripts', GET => '/v1/scripts', 'a' ],
	[ '/v1/watchers', GET => '/v1/watchers', 'm' ],
	[ '/v1/clients', GET => '/v1/clients', '' ], [ '/v1/clients', DELETE => '/v1/clients/999999', 'a' ],
	[ '/v1/hotkeys', GET => '/v1/hotkeys', '' ],
	[ '/v3', POST => '/v3/kv/range', 'r', '{"key":"aw=="}' ], [ '/v3', POST => '/v3/kv/put', 'w', '{"key":"eA=="}' ],
	[ '/version', GET => '/version', 'r' ], [ '/health', GET => '/health', 'r' ], # on this port they are keys
	(map { [ $_, GET => $_, 'r' ] } qw(/readyz/linearizable_read /readyz/serializable_read /livez/serializable_read)),
	[ '/v1/keys', GET => '/v1/keys', '' ], [ '/v1/settings', GET => '/v1/settings', 'm' ],
	[ '/v1/settings', PUT => '/v1/settings', 'a', '{"log_level":"log"}' ],
	[ '/KEY', GET => '/k', 'r' ], [ '/KEY', PUT => '/k', 'w', '{"value":"v"}' ], [ '/KEY', DELETE => '/k', 'w' ]);
{
	my $source = slurp("$FindBin::Bin/../../src/backend/http/http_route.c");
	my %all = map { $_ => 1 } $source =~ /\{\s+"(\/[^"]*)"/g;
	my %known = map { $_->[0] => 1 } @http;
	is_deeply([ sort keys %known ], [ sort keys %all ], 'every path of HTTP is tried');
}

sub try_http
{
	my ($user) = @_;
	my $login = 'Authorization: Basic ' . encode_base64("$user:$password{$user}", '');
	my @wrong;
	for my $case (@http) {
		my (undef, $method, $target, $needs, $body) = @$case;
		my $r = Kvd::Http->new($node->port)
			->ask($method, $target, fields => [ $login, 'Content-Type: application/json' ], body => $body);
		push @wrong, "$method $target: $r->{code} $r->{body}"
			if $r->{code} == 401 || ($r->{code} == 403) == allowed($user, $needs);
	}
	return @wrong;
}

# --- etcd's API: the gateway's path, needs, request ----------------------------------------------------------
use constant { PERMISSION_DENIED => 7, UNAUTHENTICATED => 16 };
my ($key, $no_lease) = ({ key => 'k' }, { ID => 1 });
my $no_leader = { leader => { name => 'e', key => 'e/1', rev => 1, lease => 1 } };
my @etcd = (
	[ 'kv/range', 'r', $key ], [ 'kv/range', 'r', { prefix('k'), count_only => \1 } ], [ 'kv/put', 'w', $key ],
	(map { [ 'kv/put', 'rw', { %$key, $_ => \1 } ] } qw(prev_kv ignore_value ignore_lease)),
	[ 'kv/deleterange', 'rw', $key ], [ 'kv/txn', 'r', { compare => [$key] } ],
	(map {
		([ 'kv/txn', 'r', { $_ => [ { request_range => $key } ] } ],
			[ 'kv/txn', 'w', { $_ => [ { request_put => $key } ] } ],
			[ 'kv/txn', 'rw', { $_ => [ { request_delete_range => $key } ] } ],
			[ 'kv/txn', 'w', { $_ => [ { request_txn => { $_ => [ { request_put => $key } ] } } ] } ])
	} qw(success failure)),
	[ 'kv/compaction', 'a', { revision => 1 << 50 } ], [ 'watch', 'r', { create_request => $key } ],
	[ 'lease/grant', 'w', { TTL => 100 } ], [ 'lease/revoke', 'w', $no_lease ], [ 'lease/keepalive', 'w', $no_lease ],
	[ 'lease/timetolive', '', $no_lease ], [ 'lock/unlock', 'rw', { key => 'e/1' } ],
	(map { [ $_, 'rw', { name => 'e', lease => 1 } ] } qw(lock/lock election/campaign)),
	(map { [ "election/$_", 'rw', $no_leader ] } qw(proclaim resign)),
	(map { [ "election/$_", 'r', { name => 'led' } ] } qw(leader observe)),
	(map { [ $_, '', {} ] } qw(lease/leases cluster/member/list maintenance/status maintenance/alarm auth/status)),
	(map { [ "maintenance/$_", 'a', {} ] } qw(defragment transfer-leadership snapshot)),
	(map { [ "auth/$_/list", 'a', {} ] } qw(user role)),
	[ 'auth/authenticate', '', { name => 'nobody', password => $password{nobody} } ]);
{
	my $source = slurp("$FindBin::Bin/../../src/backend/etcd/service.c");
	my @all = $source =~ /\{ METHOD\([^,]+,[^,]+,\s+"([^"]+)"/g;
	my %known = map { $_->[0] => 1 } @etcd;
	is_deeply([ sort keys %known ], [ sort @all ], "every call of etcd's API is tried");
	is_deeply([ $source =~ /\{ METHOD\([^,]+,\s+"(\w+)",\s+NULL/g ], ['Check'], "... except gRPC's health check");
}

sub etcd_client
{
	my ($user) = @_;
	my $login = Kvd::Etcd->new($node->port)->must('auth/authenticate', { name => $user, password => $password{$user} });
	return Kvd::Etcd->new($node->port, token => $login->{token});
}

sub try_etcd
{
	my ($user) = @_;
	my ($c, @wrong) = etcd_client($user);
	etcd_client('boss')->put('led/1', 'v'); # without a leader, Observe would not answer
	for my $case (@etcd) {
		my ($path, $needs, $request) = @$case;
		my $stream = $c->stream($path, $request);
		my $r = $stream->next;
		$stream->cancel;
		my $code = ($r->{cancel_reason} // '') =~ /permission denied/ ? PERMISSION_DENIED : $r->{code} // 0;
		push @wrong, "$path " . Kvd::Etcd::request_text($request) . ": $code"
			if $code == UNAUTHENTICATED || ($code == PERMISSION_DENIED) == allowed($user, $needs);
	}
	return @wrong;
}

for my $user (sort keys %may) {
	is_deeply([ try_kv($user) ], [], "$user may do what it has the right to ($may{$user}), and nothing else");
	is_deeply([ try_redis($user) ], [], '... by the Redis protocol');
	is_deeply([ try_http($user) ], [], '... by HTTP');
	is_deeply([ try_etcd($user) ], [], "... by etcd's API");
}
{
	my $c = redis_client('both');
	my @said = map { join '', $c->ask([ split / / ]) } 'MULTI', 'BGSAVE', 'SET k v', 'EXEC';
	like("@said", qr/\A\+OK\r\n -NOPERM .*\r\n \+QUEUED\r\n -EXECABORT /, 'MULTI refuses at once what EXEC may not do');
}
for my $read ('GET k', 'KEYS *', 'SCAN 0', 'DBSIZE', 'RANDOMKEY') {
	my @said = redis_client('writer')->ask(map { [ split / / ] } 'MULTI', 'SET half 1', $read, 'EXEC');
	like($said[-1], qr/\A-(?:NOPERM user writer may not|EXECABORT)/, "a forbidden $read refuses the whole transaction");
	is(redis_client('both')->call('DEL', 'half'), 0, '... and nothing is written');
}
is($node->stop, 0, 'stop');
done_testing;
