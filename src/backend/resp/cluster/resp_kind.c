/*
 * resp_kind.c - applies the setting redis_clients to connections (resp_kind.h). Runs in a backend.
 *
 * A gateway is one server whatever the setting says, because a client of Redis Cluster reads the map there and then
 * connects to the nodes.
 */
#include "resp_kind.h"

#include "backend/shards.h"
#include "ipc/nodestate.h"
#include "resp_commands.h"

bool
resp_shards_are_cluster(void)
{
	return shards_are_for_cluster_clients() && resp_has_slots();
}

void
resp_kind_follow_setting(RespClient *k)
{
	/* A forwarded request keeps what its sender has decided, and a CALL cannot follow MOVED. */
	if (resp_owns_connection(k))
		k->router.knows_shards = resp_shards_are_cluster() && !node_is_gateway() && !shards_apart();
}

static bool
is_served_as_plain(const RespClient *k)
{
	if (!route_crosses_shards(&k->router) || shards_apart())
		return false;
	return shard_number() != 0 && (node_is_gateway() || !resp_shards_are_cluster());
}

bool
resp_is_for_plain(const RespClient *k)
{
	return k->client.linked ? k->sender_is_plain : is_served_as_plain(k);
}

bool
resp_is_plain(const RespClient *k)
{
	return !k->router.from_node && resp_is_for_plain(k);
}
