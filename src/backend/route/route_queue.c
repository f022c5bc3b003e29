/*
 * route_queue.c - consecutive requests for other nodes gather, leave together, and are answered in order. A backend.
 *
 * Forwarding a pipeline one request at a time would cost a round trip for each. So requests for the same destination
 * are sent as a batch.
 *
 * That must not reorder the requests for a key. Another shard may refuse one request, because its key has just moved,
 * and run the next one. The refused one is then retried at the new shard, too late. For Redis clients the other shard
 * prevents this (RouteKind.sends_on). For the other protocols, batches for other shards are restricted:
 *  - Reads of one key each gather for any number of shards, and reads may be answered here between them.
 *  - A write gathers only with requests for the same shard and about other keys.
 *  - A request about several keys goes by itself.
 */
#include "backend/ops.h"
#include "backend/work.h"
#include "common/hash.h"
#include "common/kv_assert.h"
#include "port/clock.h"
#include "route_internal.h"
#include "storage/kvstore.h"

/* The number of bits in Router.keys. */
#define KEY_BITS 4096

/* One request that has gathered for another node. Router.queue is an array of these. */
typedef struct Queued {
	RouteRelay *via;
	/*
	 * The offset in Client.out at which the request's answer belongs, after those that this node has given before it.
	 */
	size_t at;
} Queued;

static const Queued *
queue_of(const Router *r, size_t *n)
{
	*n = r->queue.len / sizeof(Queued);
	return r->queued;
}

/* ---- gathering */

static size_t
bit_of(Slice key)
{
	return (size_t) (hash64(key.data, key.len, 0) % KEY_BITS);
}

static bool
is_by_key(const Router *r, RouteDestination destination)
{
	return destination != ROUTE_LEADER && !r->kind->sends_on;
}

static bool
goes_alone(const Router *r, RouteDestination destination, const RouteRequest *q)
{
	return is_by_key(r, destination) && (q->many_keys || q->key.data == NULL);
}

/* May the request leave together with the queue, which is not empty? */
static bool
may_join_queue(const Router *r, RouteDestination destination, const RouteRequest *q)
{
	size_t n, bit;
	const Queued *first = queue_of(r, &n);

	if (!r->by_key || !is_by_key(r, destination))
		return first->via->destination == destination;
	if (goes_alone(r, destination, q))
		return false;
	if (!q->write && !r->writes)
		return true;
	bit = bit_of(q->key);
	/* One read may go before the first write. No answer of this node may be in between. */
	return first->via->destination == destination && (r->writes || n == 1) &&
		   first->at == r->client->out.len && (r->keys.data[bit / 8] >> bit % 8 & 1) == 0;
}

static Status
remember_key(Router *r, const RouteRequest *q)
{
	size_t bit = bit_of(q->key);

	if (r->keys.len == 0) {
		KV_TRY(buf_reserve(&r->keys, KEY_BITS / 8));
		r->keys.len = KEY_BITS / 8;
		memset(r->keys.data, 0, r->keys.len);
	}
	r->keys.data[bit / 8] |= (uint8_t) (1U << bit % 8);
	return ST_OK;
}

/* Finds the relay on which requests for this destination have gathered, or else one that is free. */
static Status
gathering_relay(Router *r, RouteDestination destination, RouteRelay **out)
{
	for (*out = r->relays; *out != NULL; *out = (*out)->next)
		if ((*out)->destination == destination && (*out)->relay.items.buf.len > 0)
			return ST_OK;
	return route_relay_for(r, destination, slice_of(NULL, 0), out);
}

Status
route_add(Router *r, RouteDestination destination, const RouteRequest *q)
{
	bool alone = goes_alone(r, destination, q);
	RouteRelay *l = NULL;
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	if (r->client->pooled)
		return pooled_add(r, destination, q);
	if (route_gathers(r) && !may_join_queue(r, destination, q))
		KV_TRY(route_finish_queue(r));
	st = gathering_relay(r, destination, &l);
	/* The shard may have left the map while the queue was being answered. */
	if (st == ST_BUSY && !route_gathers(r))
		return r->kind->refuse(r, q, destination, st, NULL);
	KV_TRY(st);
	r->by_key = is_by_key(r, destination);
	r->writes |= q->write;
	if (r->by_key && !alone)
		KV_TRY(remember_key(r, q));
	KV_TRY(route_relay_add(l, q));
	KV_TRY(buf_append(&r->queue, &(Queued){ l, r->client->out.len }, sizeof(Queued)));
	return alone || relay_full(&l->relay) ? route_finish_queue(r) : ST_OK;
}

/* ---- answering */

/*
 * Appends the answers to the n queued requests. `own` has the answers that this node has given itself since the first
 * of them was queued, and they are merged in at their positions.
 */
static Status
answer_all(Router *r, const Queued *queue, size_t n, Slice own)
{
	Client *c = r->client;
	uint64_t since_ns = n > 1 ? clock_mono_ns() : 0;
	size_t done = 0;

	for (size_t i = 0; i < n; i++) {
		size_t before = queue[i].at - queue[0].at;
		bool due;

		/* Only a CALL keeps several answers back, and they have to fit into one frame. */
		if (i > 0 && r->holds_answers && c->out.len > KV_FRAME_MAX)
			return status_fail(ST_BATCH_TOO_LARGE, "the answers do not fit into a frame");
		if (before > done)
			KV_TRY(buf_append(&c->out, own.data + done, before - done));
		done = before;
		KV_TRY(retry_answer(queue[i].via, relay_next(&queue[i].via->relay, r->kind->relay)));
		due = i + 1 < n && work_answers_are_due(&since_ns);
		if (due && r->holds_answers)
			KV_TRY(work_check_call());
		if ((due || c->out.len >= OUT_FLUSH_BYTES) && !r->holds_answers) {
			KV_TRY(client_send(c));
			r->safe_out = 0;
		}
	}
	return done < own.len ? buf_append(&c->out, own.data + done, own.len - done) : ST_OK;
}

Status
route_finish_queue(Router *r)
{
	Buf *out = &r->client->out, own = { 0 };
	size_t n;
	const Queued *queue = queue_of(r, &n);
	Status st = ST_OK;

	if (r->client->pooled)
		return pooled_finish(r);
	op_end_read(r->client);
	/* Empty the queue first, so that a request that runs on this node after all finds nothing queued. */
	buf_clear(&r->queue);
	buf_clear(&r->keys);
	r->by_key = r->writes = false;
	for (RouteRelay *l = r->relays; l != NULL; l = l->next)
		if (l->relay.items.buf.len > 0)
			relay_begin(&l->relay, r->kind->relay);
	if (out->len > queue[0].at) {
		st = buf_set(&own, slice_of(out->data + queue[0].at, out->len - queue[0].at));
		out->len = queue[0].at;
	}
	if (st == ST_OK)
		st = answer_all(r, queue, n, slice_buf(&own));
	KV_ASSERT(!route_gathers(r));
	buf_free(&own);
	for (RouteRelay *l = r->relays; l != NULL; l = l->next)
		relay_clear(&l->relay);
	return st;
}
