/*
 * resp_across.c - requests about keys of another shard, of clients that know no shards.
 *
 * Those that follow each other and are for the same shard go together. Clients of Redis Cluster (resp_slot_guess.h)
 * get MOVED instead, and so do all where the setting follower_requests is redirect.
 */
#include <stdlib.h>

#include "backend/shards.h"
#include "resp_answer.h"
#include "resp_commands.h"
#include "resp_multi.h"
#include "resp_pass.h"

#define PATIENCE_MS 10000 /* as for a leader */

bool
resp_key_across(const RespClient *k, Slice key, uint16_t *shard)
{
	if (shards_self() == 0 || k->routes || !relay_allowed(false))
		return false;
	if (k->passed) /* from a node that has not heard of a move: on to a newer one, never back */
		return shards_gave(key, shard);
	*shard = shards_owner(key)->id;
	return *shard != shards_self();
}

/* Where keys are ordered, KEYS and SCAN go to the shard that has the first key that may match. */
static bool
pattern_across(const RespClient *k, const RespRequest *r, uint16_t *shard)
{
	Buf prefix = { 0 };
	bool across = resp_pattern_prefix(r, &prefix) == ST_OK && prefix.len > 0 &&
				  resp_key_across(k, slice_buf(&prefix), shard);

	buf_free(&prefix);
	return across;
}

bool
resp_goes_across(const RespClient *k, const RespRequest *r, uint16_t *shard)
{
	const RespCommand *c = r->command;
	RespKeys keys = resp_keys(r);

	if ((c->flags & RESP_PATTERN) != 0 && !shard_is_hashed())
		return pattern_across(k, r, shard);
	if (keys.span == 0 || !resp_touches_keys(c))
		return false;
	if ((c->flags & (RESP_WRITE | RESP_ATOMIC)) != 0 && !k->routes)
		op_await_switch(*keys.first);
	return resp_key_across(k, *keys.first, shard);
}

/* An element of RespClient.across. */
typedef struct Way {
	RespLink *link;
} Way;

static const Way *
ways(const RespClient *k, size_t *n)
{
	*n = k->across.len / sizeof(Way);
	return (const Way *) (const void *) k->across.data;
}

/* NULL: out of memory. */
static RespLink *
link_to(RespClient *k, uint16_t shard)
{
	const ShardInfo *s = shard_map_shard(shards_map(), shard);
	size_t n;
	const Way *all = ways(k, &n);
	RespLink *l = NULL;

	for (size_t i = 0; i < n && l == NULL; i++)
		if (all[i].link->shard == shard)
			l = all[i].link;
	if (l == NULL) {
		l = calloc(1, sizeof *l);
		if (l == NULL || buf_append(&k->across, &(Way){ l }, sizeof(Way)) != ST_OK) {
			free(l);
			return NULL;
		}
		l->client = k;
		l->shard = shard;
	}
	/* They may have changed. */
	return buf_set(&l->relay.nodes, s->addresses) == ST_OK ? l : NULL;
}

/* Or why there is none. */
static Status
put_answer(RespClient *k, const Relay *relay, const RelayItem *i)
{
	if (i->state == RELAY_DONE || i->state == RELAY_REFUSED)
		return buf_append(&k->client.out, relay->answers.data + i->answer_at, i->answer_len);
	if (i->state == RELAY_LOST)
		return resp_refuse(
			k, status_fail(ST_OUTCOME_UNKNOWN, "it was sent to %s, and no answer came", relay->silent));
	if (relay_had_room(relay) != ST_OK)
		return resp_refuse(k, ST_TOO_MANY_CONNECTIONS);
	return resp_error(k, "CLUSTERDOWN no node of the shard that has this key can be reached: %.*s",
					  (int) relay->nodes.len, (const char *) relay->nodes.data);
}

Status
resp_pass_across(RespClient *k, const RespRequest *r, uint16_t shard)
{
	bool write = (r->command->flags & (RESP_WRITE | RESP_ATOMIC)) != 0;
	Relay *relay;
	size_t at;

	if (k->going == NULL || k->going->shard != shard) {
		KV_TRY(resp_commit(k));
		op_end_read(&k->client);
		k->going = link_to(k, shard);
	}
	if (k->going == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory to forward a request");
	relay = &k->going->relay;
	at = relay->requests.len;
	KV_TRY(resp_put_request(&relay->requests, r->arg, r->n));
	KV_TRY(relay_add(relay, at, (RelayItem){ .tag = 1, .write = write, .once = write }, PATIENCE_MS));
	return relay_full(relay) ? resp_commit(k) : ST_OK;
}

Status
resp_across_on(RespClient *k)
{
	Relay *relay = k->going != NULL ? &k->going->relay : NULL;
	const RelayItem *i;
	Status st = ST_OK;

	if (relay == NULL)
		return ST_OK;
	k->going = NULL;
	while (st == ST_OK && (i = relay_next(relay, &resp_relay_kind)) != NULL) {
		st = put_answer(k, relay, i);
		if (st == ST_OK)
			st = resp_send_much(k);
	}
	relay_clear(relay);
	return st;
}

void
resp_across_shrink(RespClient *k, size_t keep)
{
	size_t n;
	const Way *all = ways(k, &n);

	for (size_t i = 0; i < n; i++)
		relay_shrink(&all[i].link->relay, keep);
}

void
resp_across_end(RespClient *k)
{
	size_t n;
	const Way *all = ways(k, &n);

	for (size_t i = 0; i < n; i++) {
		relay_end(&all[i].link->relay);
		free(all[i].link);
	}
	buf_free(&k->across);
}
