/*
 * resp_kind.h - are the shards one server for Redis clients, or a Redis Cluster?
 *
 * A *plain* client takes all shards for one server, so its KEYS, DBSIZE or FLUSHALL has to cover all shards. A client
 * of Redis Cluster sends such a command to each master by itself, and must get only that master's answer. The protocol
 * does not say which kind a connection is, so the setting redis_clients decides for all connections.
 */
#ifndef BACKEND_RESP_KIND_H
#define BACKEND_RESP_KIND_H

#include "resp_client.h"

/* Returns true if each shard is a master of a Redis Cluster. Otherwise all shards are one server. */
bool resp_shards_are_cluster(void);
/*
 * Decides whether the client gets MOVED for keys of other shards (Router.knows_shards). Call this before a request is
 * routed, because a reload may have changed the setting.
 */
void resp_kind_follow_setting(RespClient *k);
/*
 * Returns true if the client takes all shards for one server. Returns false for a request that another node has
 * forwarded, because the client's own node asks the shards.
 */
bool resp_is_plain(const RespClient *k);
/*
 * Returns true if the client that sent this request takes all shards for one server, even if the request was forwarded.
 */
bool resp_is_for_plain(const RespClient *k);

#endif
