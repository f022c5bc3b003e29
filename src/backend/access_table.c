/*
 * access_table.c - THE table of what commands ask for, of all protocols. Who is missing here is for administrators.
 *
 * Rights on keys are judged where keys are read and written (backend/ops.h), whatever the command is called. A test
 * walks through all commands, and fails for a new one that has no row.
 */
#include <string.h>

#include "backend/rights.h"
#include "common/proto.h"

#define ANY (-1)

/* The binary protocol. Behind the command its first byte, the action, where that matters: the first row that fits. */
static const struct {
	ProtoCommand command;
	int action;
	Access access;
} kv[] = {
	{ PROTO_HELLO, ANY, ACCESS_FREE },
	{ PROTO_PING, ANY, ACCESS_FREE },
	{ PROTO_PUT, ANY, ACCESS_KEYS },
	{ PROTO_GET, ANY, ACCESS_KEYS },
	{ PROTO_MGET, ANY, ACCESS_KEYS },
	{ PROTO_DELETE, ANY, ACCESS_KEYS },
	{ PROTO_DELETE_RANGE, ANY, ACCESS_KEYS },
	{ PROTO_SCAN, ANY, ACCESS_KEYS },
	{ PROTO_COUNT, ANY, ACCESS_KEYS },
	{ PROTO_BATCH, ANY, ACCESS_KEYS },
	{ PROTO_INCR, ANY, ACCESS_KEYS },
	{ PROTO_STATS, ANY, ACCESS_MONITOR },
	{ PROTO_CONFIG, PROTO_CONFIG_LIST, ACCESS_MONITOR },
	{ PROTO_CONFIG, ANY, ACCESS_ADMIN },
	{ PROTO_CHECKPOINT, ANY, ACCESS_ADMIN },
	{ PROTO_SESSION, ANY, ACCESS_WRITER },
	{ PROTO_CLUSTER, PROTO_CLUSTER_STATUS, ACCESS_MONITOR },
	{ PROTO_CLUSTER, PROTO_CLUSTER_CHECK, ACCESS_MONITOR },
	{ PROTO_CLUSTER, ANY, ACCESS_ADMIN },
	{ PROTO_LOG_READ, ANY, ACCESS_BACKUP },
	{ PROTO_SNAPSHOT_OPEN, ANY, ACCESS_BACKUP },
	{ PROTO_SNAPSHOT_READ, ANY, ACCESS_BACKUP },
	{ PROTO_ESTIMATE, ANY, ACCESS_KEYS },
	{ PROTO_SHARDS, ANY, ACCESS_FREE }, /* clients find their keys by it */
	{ PROTO_AUTH, ANY, ACCESS_FREE },
	{ PROTO_SHARD_STEP, ANY, ACCESS_ADMIN },
	{ PROTO_SHARD_READ, ANY, ACCESS_BACKUP },
	{ PROTO_SHARD_MAP, PROTO_MAP_STATUS, ACCESS_MONITOR },
	{ PROTO_SHARD_MAP, ANY, ACCESS_ADMIN },
	{ PROTO_USER, ANY, ACCESS_OWN },
	{ PROTO_HOLD, ANY, ACCESS_BACKUP },
};

/* The commands of backend/resp/resp_commands.c, in their order. */
static const struct {
	const char *name;
	Access access;
} redis[] = {
	{ "bitcount", ACCESS_KEYS },
	{ "bitfield", ACCESS_KEYS },
	{ "bitfield_ro", ACCESS_KEYS },
	{ "bitop", ACCESS_KEYS },
	{ "bitpos", ACCESS_KEYS },
	{ "getbit", ACCESS_KEYS },
	{ "setbit", ACCESS_KEYS },
	{ "asking", ACCESS_FREE },
	{ "cluster", ACCESS_FREE },
	{ "cluster|countkeysinslot", ACCESS_KEYS },
	{ "cluster|info", ACCESS_FREE },
	{ "cluster|keyslot", ACCESS_FREE },
	{ "cluster|myid", ACCESS_FREE },
	{ "cluster|nodes", ACCESS_FREE },
	{ "cluster|shards", ACCESS_FREE },
	{ "cluster|slots", ACCESS_FREE },
	{ "kvd", ACCESS_FREE },
	{ "kvd|auth", ACCESS_FREE },
	{ "kvd|passed", ACCESS_FREE },
	{ "kvd|shard", ACCESS_FREE },
	{ "kvd|versions", ACCESS_KEYS },
	{ "kvd|watched", ACCESS_KEYS },
	{ "readonly", ACCESS_FREE },
	{ "readwrite", ACCESS_FREE },
	{ "auth", ACCESS_FREE },
	{ "client", ACCESS_FREE },
	{ "client|getname", ACCESS_FREE },
	{ "client|id", ACCESS_FREE },
	{ "client|info", ACCESS_FREE },
	{ "client|kill", ACCESS_ADMIN },
	{ "client|list", ACCESS_MONITOR },
	{ "client|no-evict", ACCESS_MONITOR },
	{ "client|reply", ACCESS_FREE },
	{ "client|setinfo", ACCESS_FREE },
	{ "client|setname", ACCESS_FREE },
	{ "echo", ACCESS_FREE },
	{ "hello", ACCESS_FREE },
	{ "ping", ACCESS_FREE },
	{ "quit", ACCESS_FREE },
	{ "reset", ACCESS_FREE },
	{ "select", ACCESS_FREE },
	{ "copy", ACCESS_KEYS },
	{ "dbsize", ACCESS_KEYS },
	{ "del", ACCESS_KEYS },
	{ "exists", ACCESS_KEYS },
	{ "expire", ACCESS_KEYS },
	{ "expireat", ACCESS_KEYS },
	{ "expiretime", ACCESS_KEYS },
	{ "flushall", ACCESS_KEYS },
	{ "flushdb", ACCESS_KEYS },
	{ "keys", ACCESS_KEYS },
	{ "move", ACCESS_KEYS },
	{ "object", ACCESS_KEYS },
	{ "object|encoding", ACCESS_KEYS },
	{ "persist", ACCESS_KEYS },
	{ "pexpire", ACCESS_KEYS },
	{ "pexpireat", ACCESS_KEYS },
	{ "pexpiretime", ACCESS_KEYS },
	{ "pttl", ACCESS_KEYS },
	{ "randomkey", ACCESS_KEYS },
	{ "rename", ACCESS_KEYS },
	{ "renamenx", ACCESS_KEYS },
	{ "scan", ACCESS_KEYS },
	{ "swapdb", ACCESS_KEYS },
	{ "touch", ACCESS_KEYS },
	{ "ttl", ACCESS_KEYS },
	{ "type", ACCESS_KEYS },
	{ "unlink", ACCESS_KEYS },
	{ "wait", ACCESS_KEYS },
	{ "psubscribe", ACCESS_FREE },
	{ "punsubscribe", ACCESS_FREE },
	{ "subscribe", ACCESS_FREE },
	{ "unsubscribe", ACCESS_FREE },
	{ "eval", ACCESS_KEYS },
	{ "evalsha", ACCESS_KEYS },
	{ "function", ACCESS_FREE },
	{ "function|flush", ACCESS_FREE },
	{ "script", ACCESS_FREE },
	{ "script|exists", ACCESS_FREE },
	{ "script|flush", ACCESS_FREE },
	{ "script|load", ACCESS_FREE },
	{ "sentinel", ACCESS_FREE },
	{ "sentinel|ckquorum", ACCESS_FREE },
	{ "sentinel|get-master-addr-by-name", ACCESS_FREE },
	{ "sentinel|master", ACCESS_FREE },
	{ "sentinel|masters", ACCESS_FREE },
	{ "sentinel|myid", ACCESS_FREE },
	{ "sentinel|replicas", ACCESS_FREE },
	{ "sentinel|sentinels", ACCESS_FREE },
	{ "sentinel|slaves", ACCESS_FREE },
	{ "acl", ACCESS_FREE },
	{ "acl|whoami", ACCESS_FREE },
	{ "bgsave", ACCESS_ADMIN },
	{ "command", ACCESS_FREE },
	{ "command|count", ACCESS_FREE },
	{ "command|docs", ACCESS_FREE },
	{ "command|getkeys", ACCESS_FREE },
	{ "command|info", ACCESS_FREE },
	{ "command|list", ACCESS_FREE },
	{ "config", ACCESS_MONITOR },
	{ "config|get", ACCESS_MONITOR },
	{ "config|resetstat", ACCESS_ADMIN },
	{ "config|set", ACCESS_ADMIN },
	{ "info", ACCESS_OWN },
	{ "lastsave", ACCESS_MONITOR },
	{ "latency", ACCESS_MONITOR },
	{ "latency|latest", ACCESS_MONITOR },
	{ "latency|reset", ACCESS_ADMIN },
	{ "memory", ACCESS_KEYS },
	{ "memory|usage", ACCESS_KEYS },
	{ "module", ACCESS_MONITOR },
	{ "module|list", ACCESS_MONITOR },
	{ "role", ACCESS_FREE },
	{ "save", ACCESS_ADMIN },
	{ "slowlog", ACCESS_MONITOR },
	{ "slowlog|get", ACCESS_MONITOR },
	{ "slowlog|len", ACCESS_MONITOR },
	{ "slowlog|reset", ACCESS_ADMIN },
	{ "time", ACCESS_FREE },
	{ "append", ACCESS_KEYS },
	{ "decr", ACCESS_KEYS },
	{ "decrby", ACCESS_KEYS },
	{ "get", ACCESS_KEYS },
	{ "getdel", ACCESS_KEYS },
	{ "getex", ACCESS_KEYS },
	{ "getrange", ACCESS_KEYS },
	{ "getset", ACCESS_KEYS },
	{ "incr", ACCESS_KEYS },
	{ "incrby", ACCESS_KEYS },
	{ "incrbyfloat", ACCESS_KEYS },
	{ "lcs", ACCESS_KEYS },
	{ "mget", ACCESS_KEYS },
	{ "mset", ACCESS_KEYS },
	{ "msetnx", ACCESS_KEYS },
	{ "psetex", ACCESS_KEYS },
	{ "set", ACCESS_KEYS },
	{ "setex", ACCESS_KEYS },
	{ "setnx", ACCESS_KEYS },
	{ "setrange", ACCESS_KEYS },
	{ "strlen", ACCESS_KEYS },
	{ "substr", ACCESS_KEYS },
	{ "discard", ACCESS_FREE },
	{ "exec", ACCESS_FREE },
	{ "multi", ACCESS_FREE },
	{ "unwatch", ACCESS_FREE },
	{ "watch", ACCESS_KEYS },
};

/*
 * The Redis commands that a client may send before it has logged in, where a login is required. All others are refused.
 * Clients of Sentinel and of Redis Cluster ask for the nodes' addresses first, and name themselves while they do.
 */
static const char *const redis_before_login[] = {
	"auth",
	"client|setinfo",
	"client|setname",
	"cluster|nodes",
	"cluster|shards",
	"cluster|slots",
	"hello",
	"kvd|auth",
	"kvd|passed",
	"kvd|shard",
	"ping",
	"psubscribe",
	"punsubscribe",
	"quit",
	"reset",
	"role",
	"sentinel|get-master-addr-by-name",
	"sentinel|master",
	"sentinel|masters",
	"sentinel|replicas",
	"sentinel|sentinels",
	"sentinel|slaves",
	"subscribe",
	"unsubscribe",
};

/* The paths of backend/http/http_route.c. */
static const struct {
	const char *path;
	Access reads, writes;
} http[] = {
	{ "/", ACCESS_FREE, ACCESS_FREE },
	{ "/livez", ACCESS_FREE, ACCESS_FREE },
	{ "/readyz", ACCESS_FREE, ACCESS_FREE },
	{ "/leader", ACCESS_FREE, ACCESS_FREE },
	{ "/metrics", ACCESS_MONITOR, ACCESS_MONITOR },
	{ "/v1/status", ACCESS_MONITOR, ACCESS_MONITOR },
	{ "/v1/kv", ACCESS_KEYS, ACCESS_KEYS },
	{ "/v1/scan", ACCESS_KEYS, ACCESS_KEYS },
	{ "/v1/txn", ACCESS_KEYS, ACCESS_KEYS },
	{ "/v1/settings", ACCESS_MONITOR, ACCESS_ADMIN },
	{ "/KEY", ACCESS_KEYS, ACCESS_KEYS },
};

Access
access_of_kv(int command, int action)
{
	for (size_t i = 0; i < sizeof kv / sizeof *kv; i++)
		if ((int) kv[i].command == command && (kv[i].action == ANY || kv[i].action == action))
			return kv[i].access;
	return ACCESS_UNKNOWN;
}

Access
access_of_redis(const char *name)
{
	for (size_t i = 0; i < sizeof redis / sizeof *redis; i++)
		if (strcmp(redis[i].name, name) == 0)
			return redis[i].access;
	return ACCESS_UNKNOWN;
}

bool
access_redis_before_login(const char *name)
{
	for (size_t i = 0; i < sizeof redis_before_login / sizeof *redis_before_login; i++)
		if (strcmp(redis_before_login[i], name) == 0)
			return true;
	return false;
}

Access
access_of_http(const char *path, bool reads)
{
	for (size_t i = 0; i < sizeof http / sizeof *http; i++)
		if (strcmp(http[i].path, path) == 0)
			return reads ? http[i].reads : http[i].writes;
	return ACCESS_UNKNOWN;
}
