/*
 * resp_kind.c - tells plain clients from those of Redis Cluster (resp_kind.h). A backend.
 */
#include "resp_kind.h"

#include "backend/shards.h"
#include "common/config.h"

/* A client of Redis Cluster never asks for a key that this shard has never had. */
static bool
is_taken_for_plain(const RespClient *k)
{
	if (!route_crosses_shards(&k->router) || shards_apart())
		return false;
	if (config.redis_clients != CLIENTS_AUTO)
		return config.redis_clients == CLIENTS_PLAIN;
	if (k->guess.settled && !k->called)
		return true;
	return shards_grew_from_plain();
}

bool
resp_is_for_plain(const RespClient *k)
{
	return k->client.linked ? k->sender_is_plain : is_taken_for_plain(k);
}

bool
resp_is_plain(const RespClient *k)
{
	return !k->router.from_node && resp_is_for_plain(k);
}
