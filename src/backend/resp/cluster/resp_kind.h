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

/* Of the setting redis_clients. */
enum { CLIENTS_AUTO, CLIENTS_PLAIN, CLIENTS_CLUSTER };

/* False for a request that another node has forwarded: the client's own node asks the shards. */
bool resp_is_plain(const RespClient *k);
/* The same of the client whose request this is, also if another node has forwarded it. */
bool resp_is_for_plain(const RespClient *k);
/* The client reads which node has which slots. */
void resp_kind_note_map_read(const RespClient *k);
/* Would this request about all keys cover only one shard, although no client of Redis Cluster is known to exist? */
bool resp_kind_is_in_doubt(const RespClient *k, const RespRequest *r);
/* Then it parks while the other nodes are asked. If the doubt remains, it is refused. */
KV_CHECK Status resp_kind_await_or_refuse(RespClient *k);

#endif
