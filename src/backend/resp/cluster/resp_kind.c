/*
 * resp_kind.c - tells plain clients from those of Redis Cluster (resp_kind.h). Runs in a backend.
 *
 * A *plain* client takes all shards for one server, so a command such as KEYS has to cover them all. A client of Redis
 * Cluster asks each shard by itself, and would then get everything several times. The protocol does not say which kind
 * a connection is.
 *
 * A connection that has asked which shard has which hash slots belongs to a cluster client. For others, the setting
 * redis_clients decides. With "auto", a connection is plain if it has sent a key of a slot that this shard never had
 * (guess.settled), or if the shards grew out of an unsharded server, whose programs know no slots.
 */
#include "resp_kind.h"

#include "backend/shards.h"
#include "common/config.h"
#include "common/elog.h"
#include "ipc/nodestate.h"
#include "replication/slots_read.h"
#include "resp_answer.h"
#include "resp_forward.h"
#include "resp_multi.h"
#include "resp_shards.h"
#include "resp_span.h"

#define LOOK_MS 5

/*
 * Returns true if the connection counts as a plain client. A client of Redis Cluster never asks for a key that this
 * shard has never had.
 */
static bool
is_taken_for_plain(const RespClient *k)
{
	if (!route_crosses_shards(&k->router) || shards_apart())
		return false;
	if (node_is_gateway()) /* A client of Redis Cluster would connect to the nodes. */
		return shard_number() != 0;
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

void
resp_kind_record_map_read(const RespClient *k)
{
	if (k->in_script || k->called)
		return;
	slots_record_read();
	if (config.redis_clients == CLIENTS_AUTO && shards_grew_from_plain() &&
		!atomic_exchange(&nodestate()->kind_advised, 1))
		elog(LOG_LEVEL_WARNING,
			 "a client of Redis Cluster has read the slots, but its other connections are taken for plain "
			 "ones: "
			 "DBSIZE and SCAN show each key at each shard, and FLUSHALL empties all shards. "
			 "For such clients, set redis_clients = cluster on all nodes");
}

bool
resp_kind_is_in_doubt(const RespClient *k, const RespRequest *r)
{
	if ((r->command->flags & RESP_ALL_KEYS) == 0 || config.redis_clients != CLIENTS_AUTO || k->guess.settled)
		return false;
	if (!resp_owns_connection(k) || !route_crosses_shards(&k->router))
		return false;
	return resp_has_slots() && resp_has_other_shards() && !resp_is_plain(k) && !resp_may_span(k, r) &&
		   slots_are_unread();
}

/* CLUSTERDOWN makes a client of Redis Cluster read the slots again. */
Status
resp_kind_await_or_refuse(RespClient *k)
{
	SlotGuess *g = &k->guess;

	KV_TRY(resp_commit(k));
	if (g->question == 0) {
		g->question = slots_ask_nodes();
		g->asked_ms = clock_mono_ms();
	}
	/* slots_are_unread() is checked again, since the mapper may have removed its file just before it answered. */
	if ((!slots_nodes_were_asked(g->question) && clock_mono_ms() - g->asked_ms < RESP_PATIENCE_MS) ||
		!slots_are_unread())
		return client_park_for_ms(&k->client, LOOK_MS);
	g->question = 0;
	resp_queue_abort(k);
	return resp_error(
		k,
		"CLUSTERDOWN nothing was done, because this command could mean one shard or all: set redis_clients "
		"on all nodes, to plain for all shards, or to cluster for the one that is asked");
}
