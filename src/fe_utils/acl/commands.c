/*
 * commands.c - Redis' commands with their ACL categories, and what each needs in kvd. kvctl and the launcher run it.
 *
 * The server's own table cannot serve here, because a line is checked before any server runs, and because a rule means
 * what Redis' categories say. t/security/redis_users.t compares this table with a Redis and with a kvd.
 */
#include <strings.h>

#include "acl_internal.h"
#include "common/kv_assert.h"
#include "common/slice_take.h"

/* The values of AclCommand.is_minor. */
#define MAJOR false
#define MINOR true

static const struct {
	AclNeed need;
	bool is_minor;
	const char *categories, *names;
} rows[] = {
	{ NEED_NOTHING, MAJOR, "admin dangerous fast", "role" },
	{ NEED_NOTHING, MAJOR, "connection fast",
	  "asking auth echo hello ping quit readonly readwrite reset select" },
	{ NEED_NOTHING, MAJOR, "connection slow",
	  "client|caching client|getname client|getredir client|id client|info client|no-touch client|reply "
	  "client|setinfo client|setname client|tracking client|trackinginfo command command|count command|docs "
	  "command|getkeys command|getkeysandflags command|info command|list wait waitaof" },
	{ NEED_NOTHING, MAJOR, "dangerous slow", "info" },
	{ NEED_NOTHING, MAJOR, "fast", "time" },
	{ NEED_NOTHING, MAJOR, "fast transaction", "discard multi unwatch watch" },
	{ NEED_NOTHING, MAJOR, "pubsub slow",
	  "pubsub|channels pubsub|numpat pubsub|numsub pubsub|shardchannels pubsub|shardnumsub punsubscribe "
	  "sunsubscribe unsubscribe" },
	{ NEED_NOTHING, MAJOR, "scripting slow", "script|debug" },
	{ NEED_NOTHING, MAJOR, "slow",
	  "acl|cat acl|genpass acl|whoami cluster|countkeysinslot cluster|info cluster|keyslot cluster|myid "
	  "cluster|myshardid cluster|nodes cluster|shards cluster|slots sentinel|ckquorum "
	  "sentinel|get-master-addr-by-name sentinel|master sentinel|masters sentinel|myid sentinel|replicas "
	  "sentinel|get-primary-addr-by-name sentinel|primaries sentinel|primary sentinel|sentinels "
	  "sentinel|slaves" },
	{ NEED_NOTHING, MAJOR, "slow transaction", "exec" },
	{ NEED_READ, MAJOR, "bitmap fast read", "bitfield_ro getbit" },
	{ NEED_READ, MAJOR, "bitmap read slow", "bitcount bitpos" },
	{ NEED_READ, MAJOR, "blocking read slow stream", "xread" },
	{ NEED_READ, MAJOR, "dangerous keyspace read slow", "keys" },
	{ NEED_READ, MAJOR, "dangerous list read set slow sortedset", "sort_ro" },
	{ NEED_READ, MAJOR, "dangerous list set slow sortedset write", "sort" },
	{ NEED_READ, MAJOR, "fast hash read",
	  "hexists hexpiretime hget hlen hmget hpexpiretime hpttl hstrlen httl" },
	{ NEED_READ, MAJOR, "fast keyspace read", "dbsize exists expiretime pexpiretime pttl touch ttl type" },
	{ NEED_READ, MAJOR, "fast list read", "llen" },
	{ NEED_READ, MAJOR, "fast read set", "scard sismember smismember" },
	{ NEED_READ, MAJOR, "fast read sortedset", "zcard zcount zlexcount zmscore zrank zrevrank zscore" },
	{ NEED_READ, MAJOR, "fast read stream", "xlen" },
	{ NEED_READ, MAJOR, "fast read string", "digest get mget strlen" },
	{ NEED_READ, MAJOR, "geo read slow",
	  "geodist geohash geopos georadius_ro georadiusbymember_ro geosearch" },
	{ NEED_READ, MAJOR, "hash read slow", "hgetall hkeys hrandfield hscan hvals" },
	{ NEED_READ, MAJOR, "hyperloglog read slow", "pfcount" },
	{ NEED_READ, MAJOR, "json read slow",
	  "json.arrindex json.arrlen json.debug json.get json.mget json.objkeys json.objlen json.resp "
	  "json.strlen json.type" },
	{ NEED_READ, MAJOR, "keyspace read slow",
	  "dump object|encoding object|freq object|idletime object|refcount randomkey scan" },
	{ NEED_READ, MAJOR, "list read slow", "lindex lpos lrange" },
	{ NEED_READ, MAJOR, "read set slow", "sdiff sinter sintercard smembers srandmember sscan sunion" },
	{ NEED_READ, MAJOR, "read slow", "memory|usage" },
	{ NEED_READ, MAJOR, "read slow sortedset",
	  "zdiff zinter zintercard zrandmember zrange zrangebylex zrangebyscore zrevrange zrevrangebylex "
	  "zrevrangebyscore zscan zunion" },
	{ NEED_READ, MAJOR, "read slow stream",
	  "xinfo|consumers xinfo|groups xinfo|stream xpending xrange xrevrange" },
	{ NEED_READ, MAJOR, "read slow string", "getrange lcs substr" },
	{ NEED_WRITE, MAJOR, "bitmap slow write", "bitfield bitop setbit" },
	{ NEED_WRITE, MAJOR, "blocking fast sortedset write", "bzpopmax bzpopmin" },
	{ NEED_WRITE, MAJOR, "blocking list slow write", "blmove blmpop blpop brpop brpoplpush" },
	{ NEED_WRITE, MAJOR, "blocking slow sortedset write", "bzmpop" },
	{ NEED_WRITE, MAJOR, "blocking slow stream write", "xreadgroup" },
	{ NEED_WRITE, MAJOR, "dangerous keyspace slow write", "restore restore-asking" },
	{ NEED_WRITE, MAJOR, "fast hash write",
	  "hdel hexpire hexpireat hgetdel hgetex hincrby hincrbyfloat hmset hpersist hpexpire hpexpireat hset "
	  "hsetex hsetnx" },
	{ NEED_WRITE, MAJOR, "fast hyperloglog write", "pfadd" },
	{ NEED_WRITE, MAJOR, "fast keyspace write",
	  "expire expireat move persist pexpire pexpireat renamenx unlink" },
	{ NEED_WRITE, MAJOR, "fast list write", "lpop lpush lpushx rpop rpush rpushx" },
	{ NEED_WRITE, MAJOR, "fast set write", "sadd smove spop srem" },
	{ NEED_WRITE, MAJOR, "fast sortedset write", "zadd zincrby zpopmax zpopmin zrem" },
	{ NEED_WRITE, MAJOR, "fast stream write", "xack xackdel xadd xautoclaim xclaim xdel xdelex xsetid" },
	{ NEED_WRITE, MAJOR, "fast string write",
	  "append decr decrby delex delifeq getdel getex getset incr incrby incrbyfloat increx setnx" },
	{ NEED_WRITE, MAJOR, "geo slow write", "geoadd georadius georadiusbymember geosearchstore" },
	{ NEED_WRITE, MAJOR, "hyperloglog slow write", "pfmerge" },
	{ NEED_WRITE, MAJOR, "json slow write",
	  "json.arrappend json.arrinsert json.arrpop json.arrtrim json.clear json.del json.forget json.merge "
	  "json.mset json.numincrby json.nummultby json.numpowby json.set json.strappend json.toggle" },
	{ NEED_WRITE, MAJOR, "keyspace slow write", "copy del rename" },
	{ NEED_WRITE, MAJOR, "list slow write", "linsert lmove lmpop lrem lset ltrim rpoplpush" },
	{ NEED_WRITE, MAJOR, "set slow write", "sdiffstore sinterstore sunionstore" },
	{ NEED_WRITE, MAJOR, "slow sortedset write",
	  "zdiffstore zinterstore zmpop zrangestore zremrangebylex zremrangebyrank zremrangebyscore "
	  "zunionstore" },
	{ NEED_WRITE, MAJOR, "slow stream write",
	  "xgroup|create xgroup|createconsumer xgroup|delconsumer xgroup|destroy xgroup|setid xtrim" },
	{ NEED_WRITE, MAJOR, "slow string write", "mset msetex msetnx psetex set setex setrange" },
	{ NEED_FLUSH, MAJOR, "dangerous fast keyspace write", "swapdb" },
	{ NEED_FLUSH, MAJOR, "dangerous keyspace slow write", "flushall flushdb" },
	{ NEED_SUBSCRIBE, MAJOR, "pubsub slow", "psubscribe ssubscribe subscribe" },
	{ NEED_PUBLISH, MAJOR, "fast pubsub", "publish spublish" },
	{ NEED_SCRIPT, MAJOR, "scripting slow", "eval eval_ro evalsha evalsha_ro fcall fcall_ro" },
	{ NEED_SCRIPT, MINOR, "scripting slow",
	  "function|dump function|kill function|list function|stats script|exists script|flush script|kill "
	  "script|load" },
	{ NEED_MONITOR, MAJOR, "admin dangerous slow",
	  "latency|doctor latency|histogram latency|history latency|latest monitor slowlog|get slowlog|len" },
	{ NEED_MONITOR, MAJOR, "admin connection dangerous slow", "client|list client|no-evict" },
	{ NEED_MONITOR, MAJOR, "admin dangerous fast", "lastsave" },
	{ NEED_MONITOR, MAJOR, "admin dangerous slow", "config|get module|list slowlog|details" },
	{ NEED_ADMIN, MAJOR, "admin connection dangerous slow",
	  "client|kill client|pause client|unblock client|unpause" },
	{ NEED_ADMIN, MAJOR, "admin dangerous slow",
	  "acl|deluser acl|dryrun acl|getuser acl|list acl|log acl|setuser acl|users bgrewriteaof bgsave "
	  "config|resetstat config|set latency|reset psync replconf save shutdown slowlog|reset sync" },
	{ NEED_ADMIN, MAJOR, "scripting slow write",
	  "function|delete function|flush function|load function|restore" },
	{ NEED_UNMET, MAJOR, "",
	  "acl|load acl|save cluster|addslots cluster|addslotsrange cluster|bumpepoch "
	  "cluster|count-failure-reports cluster|delslots cluster|delslotsrange cluster|failover "
	  "cluster|flushslots cluster|forget cluster|getkeysinslot cluster|links cluster|meet cluster|replicas "
	  "cluster|replicate cluster|reset cluster|saveconfig cluster|set-config-epoch cluster|setslot "
	  "cluster|slaves commandlog config|rewrite debug failover hotkeys latency|graph lolwut memory|doctor "
	  "memory|malloc-stats memory|purge memory|stats migrate module|load module|loadex module|unload pfdebug "
	  "pfselftest replicaof slaveof vadd vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange "
	  "vrem vsetattr vsim" },
};

size_t
acl_commands(const AclCommand **all)
{
	static AclCommand commands[ACL_COMMANDS_MAX];
	static size_t n;

	*all = commands;
	if (n > 0)
		return n;
	for (size_t i = 0; i < sizeof rows / sizeof *rows; i++)
		for (Slice names = slice_str(rows[i].names); names.len > 0;) {
			KV_ASSERT(n < ACL_COMMANDS_MAX);
			commands[n++] = (AclCommand){ slice_take_until(&names, ' '), rows[i].categories, rows[i].need,
										  rows[i].is_minor };
		}
	return n;
}

bool
acl_list_has(const char *list, Slice word)
{
	for (Slice rest = slice_str(list); rest.len > 0;) {
		Slice one = slice_take_until(&rest, ' ');

		if (one.len == word.len &&
			strncasecmp((const char *) one.data, (const char *) word.data, one.len) == 0)
			return true;
	}
	return false;
}

bool
acl_is_foreign_category(Slice category)
{
	return acl_list_has("bloom cms cuckoo search tdigest timeseries topk vectorset", category);
}
