/*
 * resp_kind.c - tells plain clients from those of Redis Cluster (resp_kind.h). A backend.
 */
#include "resp_kind.h"

#include "backend/shards.h"
#include "common/config.h"

bool
resp_is_plain(const RespClient *k)
{
	if (k->router.from_node || !route_crosses_shards(&k->router) || shards_apart())
		return false;
	if (config.redis_clients != CLIENTS_AUTO)
		return config.redis_clients == CLIENTS_PLAIN;
	return !shard_is_hashed();
}
