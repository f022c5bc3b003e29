/*
 * confirmation.c - a node that has restarted learns that its shard was not given up meanwhile. Runs in the mapper.
 *
 * `kvctl shard remove --force` gives the keys of a stopped shard to the others, and that shard's own disks know nothing
 * of it. If it served after a restart, it would answer old values, and acknowledge writes that nobody reads again. So
 * a node serves no keys until it is *confirmed*: the shard map of another shard still lists its shard.
 *
 * A shard cannot be given up while one of its nodes answers. So a confirmed node also confirms the other nodes of its
 * shard, and only a shard whose nodes have all restarted depends on the other shards. The fact is kept in shared memory
 * and not on disk, because each start has to learn it again.
 */
#include <stdio.h>

#include "mapper_internal.h"

#include "common/config.h"
#include "common/elog.h"
#include "ipc/nodestate.h"

#define ANSWER_MS 2000

/* Whether the last confirmation_ask() has left this node waiting. */
static bool is_missing;

bool
claim_is_confirmed(void)
{
	return atomic_load(&nodestate()->claim_confirmed);
}

void
confirmation_set(void)
{
	atomic_store(&nodestate()->claim_confirmed, true);
}

bool
confirmation_is_needed(const Coordinator *own, uint16_t id)
{
	return ARRAY_COUNT(own->map.shards) > 1 && coordinator_shard(own, id) != NULL;
}

bool
confirmation_is_missing(void)
{
	return is_missing;
}

void
confirmation_take(const Coordinator *own, uint16_t id, const Coordinator *other)
{
	/* A shard that has lost its disk begins again with the first map, which lists every shard of the setting. */
	bool is_new =
		other->map.version == COORDINATOR_FIRST_VERSION && own->map.version > COORDINATOR_FIRST_VERSION;

	if (coordinator_shard(other, id) != NULL && !is_new)
		confirmation_set();
}

/* Asks another node of the shard `id` whether it is confirmed. One that does not answer is asked again later. */
static void
ask_node(const ReplPeer *node, bool leads, uint16_t id)
{
	ShardClient remote = SHARD_CLIENT_CLOSED;
	char wanted[sizeof CLAIM_CONFIRMED_METRIC " 65535\n"];
	Slice answer;

	snprintf(wanted, sizeof wanted, CLAIM_CONFIRMED_METRIC " %u\n", (unsigned) id);
	remote.client.answer_ms = ANSWER_MS;
	/* A leader of 0.7 lacks the metric. It serves without a confirmation, so its followers gain nothing by waiting. */
	if (shard_client_request(&remote, slice_str(node->client_address), PROTO_STATS,
							 slice_str(CLAIM_CONFIRMED_METRIC), &answer) == ST_OK &&
		(slice_eq(answer, slice_str(wanted)) || (leads && answer.len == 0)))
		confirmation_set();
	shard_client_close(&remote);
}

static void
ask_own_nodes(const ReplView *v, uint16_t id)
{
	for (const ReplPeer *p = v->peer; p < v->peer + v->n && !claim_is_confirmed(); p++)
		if (p->id != v->self && p->client_address[0] != '\0' && !replview_is_down(v, p))
			ask_node(p, p->id == v->leader, id);
}

/* The coordinator is asked first. Once a newer map lacks this shard, no older map may confirm it. */
static void
ask_other_shards(const Coordinator *own, uint16_t id)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(&own->map, &n);
	bool is_unlisted = false;

	for (size_t i = 0; i < n && !claim_is_confirmed() && !is_unlisted; i++) {
		Coordinator other = { 0 };

		if (s[i].id != id && report_ask_for_map(&s[i], id, &other) == ST_OK) {
			confirmation_take(own, id, &other);
			is_unlisted = other.map.version > own->map.version && coordinator_shard(&other, id) == NULL;
		}
		coordinator_free(&other);
	}
}

static Status
ask_all(Coordinator *own, uint16_t id)
{
	bool was_missing = is_missing;
	ReplView v;

	replstate_view(&v);
	ask_own_nodes(&v, id);
	KV_TRY(readdress_map(own));
	/* After shard_addresses, a follower's map may still have the addresses of the shards that were copied. */
	if (v.leader == v.self || config.shard_addresses[0] == '\0')
		ask_other_shards(own, id);
	is_missing = !claim_is_confirmed();
	if (is_missing && !was_missing && !config.write_before_rejoin)
		elog(LOG_LEVEL_LOG, "this node serves keys once another shard has answered");
	return ST_OK;
}

Status
confirmation_ask(uint16_t id)
{
	uint64_t version;
	Coordinator own = { 0 };
	Status st;

	if (claim_is_confirmed() || claim_state() == CLAIM_COPY) {
		is_missing = false;
		return ST_OK;
	}
	st = map_load(&own, &version);
	if (st == ST_OK && confirmation_is_needed(&own, id))
		st = ask_all(&own, id);
	else
		is_missing = false;
	coordinator_free(&own);
	return st;
}
