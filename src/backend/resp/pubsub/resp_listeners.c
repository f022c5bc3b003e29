/*
 * resp_listeners.c - counts the subscribers of followers at the leader (resp_listeners.h). Runs in a leader's
 * backend.
 *
 * PUBLISH and PUBSUB answer with numbers of subscribers on all nodes. So followers report theirs with KVD LISTEN, and
 * this file enters them into the leader's table of channels (resp_channels.h). No message is delivered that way.
 */
#include "resp_listeners.h"

#include <stdlib.h>

#include "backend/work.h"
#include "common/kv_assert.h"
#include "ipc/nodestate.h"
#include "port/clock.h"
#include "resp_subscribe.h"

/* Followers take at most about this many ms to report their subscribers to a new leader, or on a new link. */
#define RETOLD_MS 250
/* Links that break all the time make publishers wait only once in this many ms. */
#define LOSSES_MS 1000

typedef struct Listened {
	/* The channel or pattern. It must come first, as the key of common/key_table.h. */
	Slice name;
	/* A u32 handle of resp_channels_join() for each subscriber. */
	Buf members;
} Listened;

struct RespListeners {
	/* A table of Listened for each kind. */
	KeyTable of[SUBSCRIPTION_KINDS];
	/* The serial number that the follower's next KVD LISTEN COUNTS must have. */
	uint64_t serial;
	/* The id that the tally has named, or 0. */
	uint32_t tally;
};

static Status
begin_listeners(RespClient *k)
{
	if (k->listeners != NULL)
		return ST_OK;
	k->listeners = calloc(1, sizeof *k->listeners);
	if (k->listeners == NULL) {
		(void) status_fail(ST_OUT_OF_MEMORY, "no memory for a subscription");
		return ST_OUT_OF_MEMORY;
	}
	for (int kind = 0; kind < SUBSCRIPTION_KINDS; kind++)
		k->listeners->of[kind].entry_size = sizeof(Listened);
	return ST_OK;
}

static void
lower_to(Listened *l, uint64_t subscribers)
{
	for (; l->members.len / 4 > subscribers; l->members.len -= 4)
		resp_channels_leave(get_u32(l->members.data + l->members.len - 4));
	if (l->members.len == 0)
		buf_free(&l->members);
}

static Status
raise_to(Listened *l, uint32_t tally, SubscriptionKind kind, uint64_t subscribers)
{
	for (uint32_t member; l->members.len / 4 < subscribers; l->members.len += 4) {
		KV_TRY(buf_reserve(&l->members, 4));
		KV_TRY(resp_channels_join_for(tally, kind, l->name, &member));
		put_u32(l->members.data + l->members.len, member);
	}
	return ST_OK;
}

Status
resp_listeners_set(RespClient *k, SubscriptionKind kind, Slice name, uint64_t subscribers)
{
	Listened *l;
	Status st;

	KV_TRY(begin_listeners(k));
	if (subscribers > 0 && resp_may_subscribe(kind, name, true) != ST_OK)
		subscribers = 0;
	l = key_table_entry(&k->listeners->of[kind], name);
	if (l == NULL)
		return ST_OUT_OF_MEMORY;
	st = raise_to(l, k->listeners->tally, kind, subscribers);
	lower_to(l, subscribers);
	if (l->members.len == 0)
		key_table_remove(&k->listeners->of[kind], l);
	return st;
}

static void
forget_all(RespClient *k)
{
	for (int kind = 0; k->listeners != NULL && kind < SUBSCRIPTION_KINDS; kind++) {
		for (size_t i = 0; i < k->listeners->of[kind].n; i++)
			lower_to(key_table_at(&k->listeners->of[kind], i), 0);
		key_table_free(&k->listeners->of[kind]);
	}
	free(k->listeners);
	k->listeners = NULL;
}

/* A request that was delayed on an old link can supersede newer counts. That hits all of them, so one tells. */
static bool
are_superseded(const struct RespListeners *all)
{
	for (int kind = 0; all->tally != 0 && kind < SUBSCRIPTION_KINDS; kind++)
		if (all->of[kind].n > 0)
			return resp_channels_is_superseded(
				get_u32(((const Listened *) key_table_at(&all->of[kind], 0))->members.data));
	return false;
}

Status
resp_listeners_expect(RespClient *k, uint64_t serial, uint32_t tally)
{
	if (serial == 0)
		forget_all(k);
	KV_TRY(begin_listeners(k));
	if (serial == 0 && tally != 0) {
		k->listeners->tally = tally;
		resp_channels_supersede(tally);
	}
	if (serial != k->listeners->serial || are_superseded(k->listeners))
		return ST_NOT_FOUND;
	k->listeners->serial++;
	return ST_OK;
}

/*
 * Forgets the subscribers that a closed connection has reported. A pool backend lowers its counts before it leaves, so
 * if some are left, its link has broken.
 */
void
resp_listeners_end(RespClient *k)
{
	for (int kind = 0; k->listeners != NULL && k->client.linked && kind < SUBSCRIPTION_KINDS; kind++)
		if (k->listeners->of[kind].n > 0 && clock_mono_ms() > nodestate()->listeners_lost_ms + LOSSES_MS)
			nodestate()->listeners_lost_ms = clock_mono_ms();
	forget_all(k);
}

Status
resp_listeners_await(Client *c)
{
	uint64_t until_ms = nodestate()->listeners_lost_ms + RETOLD_MS, now_ms = clock_mono_ms();

	KV_DEBUG_ASSERT(work_is_running());
	if (now_ms >= until_ms)
		return ST_OK;
	KV_TRY(work_check_long(c));
	clock_nap_us((uint32_t) (until_ms - now_ms) * 1000);
	return ST_OK;
}
