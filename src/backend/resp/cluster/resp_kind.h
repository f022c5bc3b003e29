/*
 * resp_kind.h - does this Redis connection take all shards for one server?
 *
 * A *plain* client does, so its KEYS, DBSIZE or FLUSHALL has to cover all shards. A client of Redis Cluster sends such
 * a command to each shard by itself, and must get only that shard's answer. The protocol does not say which kind a
 * connection is. So that follows from the setting redis_clients, and from the commands and keys that the connection has
 * sent (resp_slot_guess.h).
 */
#ifndef BACKEND_RESP_KIND_H
#define BACKEND_RESP_KIND_H

#include "resp_client.h"

/* The values of the setting redis_clients. */
enum { CLIENTS_AUTO, CLIENTS_PLAIN, CLIENTS_CLUSTER };

/*
 * Returns true if the client takes all shards for one server. Returns false for a request that another node has
 * forwarded, because the client's own node asks the shards.
 */
bool resp_is_plain(const RespClient *k);
/*
 * Returns true if the client that sent this request takes all shards for one server, even if the request was forwarded.
 */
bool resp_is_for_plain(const RespClient *k);
/* Notes that the client has read which node has which slots, which shows that clients of Redis Cluster exist. */
void resp_kind_record_map_read(const RespClient *k);
/*
 * Returns true if a request such as KEYS or FLUSHALL would cover only this shard, although no client of Redis Cluster
 * is known to exist. The client may then have meant all shards.
 */
bool resp_kind_is_in_doubt(const RespClient *k, const RespRequest *r);
/*
 * Call this if resp_kind_is_in_doubt(). The request parks while the other nodes are asked whether they know a client of
 * Redis Cluster. If none does, the request is refused.
 */
KV_CHECK Status resp_kind_await_or_refuse(RespClient *k);

#endif
