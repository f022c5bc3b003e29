/*
 * access_table.c - the permission that each command of the binary protocol and each path of HTTP needs.
 *
 * With one table, a new command cannot be left open by mistake: one without a row is for administrators only, and a
 * test fails for it. A Redis command has its permission in its own row (resp/resp_commands.h).
 *
 * Permissions for particular keys are not decided here. For a row with ACCESS_KEYS, they are checked where keys are
 * read and written (backend/ops.h), so they are the same for every command.
 */
#include <string.h>

#include "backend/permissions.h"
#include "common/proto_lease.h"

#define ANY (-1)

/*
 * The permission that each command of the binary protocol needs. `action` is the first byte of the request, or ANY. The
 * first row that matches applies.
 */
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
	{ PROTO_WATCH, ANY, ACCESS_KEYS },
	{ PROTO_BATCH, ANY, ACCESS_KEYS },
	{ PROTO_INCR, ANY, ACCESS_KEYS },
	{ PROTO_STATS, ANY, ACCESS_MONITOR },
	{ PROTO_CONFIG, PROTO_CONFIG_LIST, ACCESS_MONITOR },
	{ PROTO_CONFIG, ANY, ACCESS_ADMIN },
	{ PROTO_CHECKPOINT, ANY, ACCESS_ADMIN },
	{ PROTO_SESSION, ANY, ACCESS_WRITER },
	{ PROTO_LEASE, PROTO_LEASE_SHOW, ACCESS_KEYS },
	{ PROTO_LEASE, PROTO_LEASE_LIST, ACCESS_KEYS },
	{ PROTO_LEASE, ANY, ACCESS_WRITER },
	{ PROTO_LOCK, ANY, ACCESS_KEYS },
	{ PROTO_CLUSTER, PROTO_CLUSTER_STATUS, ACCESS_MONITOR },
	{ PROTO_CLUSTER, PROTO_CLUSTER_CHECK, ACCESS_MONITOR },
	{ PROTO_CLUSTER, ANY, ACCESS_ADMIN },
	{ PROTO_LOG_READ, ANY, ACCESS_BACKUP },
	{ PROTO_SNAPSHOT_OPEN, ANY, ACCESS_BACKUP },
	{ PROTO_SNAPSHOT_READ, ANY, ACCESS_BACKUP },
	{ PROTO_HISTORY, ANY, ACCESS_KEYS },
	{ PROTO_COMPACT, ANY, ACCESS_ADMIN },
	{ PROTO_ESTIMATE, ANY, ACCESS_KEYS },
	{ PROTO_SHARDS, ANY, ACCESS_FREE }, /* clients find their keys by it */
	{ PROTO_AUTH, ANY, ACCESS_FREE },
	{ PROTO_SHARD_STEP, ANY, ACCESS_ADMIN },
	{ PROTO_SHARD_READ, ANY, ACCESS_BACKUP },
	{ PROTO_SHARD_MAP, PROTO_MAP_STATUS, ACCESS_MONITOR },
	{ PROTO_SHARD_MAP, PROTO_MAP_SHOW, ACCESS_MONITOR },
	{ PROTO_SHARD_MAP, ANY, ACCESS_ADMIN },
	{ PROTO_USER, ANY, ACCESS_OWN },
	{ PROTO_HOLD, ANY, ACCESS_BACKUP },
	{ PROTO_CALL, ANY, ACCESS_FREE }, /* each of its commands is checked by itself */
	{ PROTO_ELEMENTS, ANY, ACCESS_KEYS },
	{ PROTO_ETCD, ANY, ACCESS_FREE }, /* each call that follows is checked by itself */
};

/* The permission that each path of backend/http/http_route.c needs, for reading and for writing. */
static const struct {
	const char *path;
	Access reads, writes;
} http[] = {
	{ "/", ACCESS_FREE, ACCESS_FREE },
	{ "/livez", ACCESS_FREE, ACCESS_FREE },
	{ "/readyz", ACCESS_FREE, ACCESS_FREE },
	{ "/leader", ACCESS_FREE, ACCESS_FREE },
	{ "/version", ACCESS_FREE, ACCESS_FREE },
	{ "/health", ACCESS_FREE, ACCESS_FREE },
	{ "/readyz/linearizable_read", ACCESS_FREE, ACCESS_FREE },
	{ "/readyz/serializable_read", ACCESS_FREE, ACCESS_FREE },
	{ "/livez/serializable_read", ACCESS_FREE, ACCESS_FREE },
	{ "/v3", ACCESS_FREE, ACCESS_FREE }, /* each call is checked by itself */
	{ "/metrics", ACCESS_MONITOR, ACCESS_MONITOR },
	{ "/v1/status", ACCESS_MONITOR, ACCESS_MONITOR },
	{ "/v1/shards", ACCESS_MONITOR, ACCESS_MONITOR },
	{ "/v1/slow", ACCESS_MONITOR, ACCESS_MONITOR },
	{ "/v1/watchers", ACCESS_MONITOR, ACCESS_MONITOR },
	{ "/v1/clients", ACCESS_OWN, ACCESS_OWN },
	{ "/v1/hotkeys", ACCESS_OWN, ACCESS_OWN },
	{ "/v1/me", ACCESS_FREE, ACCESS_FREE },
	{ "/v1/keys", ACCESS_KEYS, ACCESS_KEYS },
	{ "/v1/history", ACCESS_KEYS, ACCESS_KEYS },
	{ "/v1/elements", ACCESS_KEYS, ACCESS_KEYS },
	{ "/v1/call", ACCESS_FREE, ACCESS_FREE }, /* its command is checked by itself */
	{ "/v1/kv", ACCESS_KEYS, ACCESS_KEYS },
	{ "/v1/lease", ACCESS_KEYS, ACCESS_WRITER },
	{ "/v1/lock", ACCESS_KEYS, ACCESS_KEYS },
	{ "/v1/scan", ACCESS_KEYS, ACCESS_KEYS },
	{ "/v1/watch", ACCESS_KEYS, ACCESS_KEYS },
	{ "/v1/txn", ACCESS_KEYS, ACCESS_KEYS },
	{ "/v1/users", ACCESS_ADMIN, ACCESS_ADMIN },
	{ "/v1/scripts", ACCESS_ADMIN, ACCESS_ADMIN },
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
access_of_http(const char *path, bool reads)
{
	for (size_t i = 0; i < sizeof http / sizeof *http; i++)
		if (strcmp(http[i].path, path) == 0)
			return reads ? http[i].reads : http[i].writes;
	return ACCESS_UNKNOWN;
}
