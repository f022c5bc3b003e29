/*
 * route_recall.c - asks the leader what became of forwarded writes whose answers were lost. Runs in a pool backend.
 *
 * A *pool backend* is a process that serves many clients, and forwards their writes. If the leader fails before it
 * answers, repeating the writes might do them twice, and an error would leave the client in doubt. So their message
 * (*frame*) is sent again as a *recall*, which the leader answers from its log (backend/notes.h). That is repeated
 * until a leader answers or the time is over. A recall ends as if the first frame had been answered up to some request,
 * and refused from there on. So the rest is routed again in the usual way.
 */
#include "backend/counters.h"
#include "backend/park.h"
#include "common/integer.h"
#include "link.h"
#include "port/proc.h"
#include "route_internal.h"

#define PAUSE_NS (20 * MS_NS)

/* Each process draws its own when it first needs them. */
static struct {
	uint64_t random[2], serial;
} ids;

/* An id selects a *fence*, which refuses late copies after a recall. The upper half is for ids from clients. */
void
recall_give_id(Exchange *x, Lsn since)
{
	RequestId *id = &x->noted.id;

	if (!x->once || x->recall_ms == 0 || x->noted.recalls ||
		(ids.serial == 0 && proc_random(ids.random, sizeof ids.random) != ST_OK))
		return;
	ids.serial++;
	put_u64(id->bytes, ids.random[0]);
	put_u16(id->bytes, (uint16_t) ((ids.random[0] + ids.serial) % (NOTE_FENCES / 2)));
	put_u64(id->bytes + 8, ids.random[1] + ids.serial);
	/* A follower's own position is newer than that of a link which has been idle. */
	id->since = x->place == ROUTE_LEADER && notes_since() > NOTES_SINCE_UNKNOWN
					? max_u64(since, notes_since())
					: since;
}

bool
recall_is_possible(const Exchange *x)
{
	return x->noted.id.since != 0 && !x->cut;
}

static void
end_recall(Exchange *x, ExchangeState how)
{
	x->state = how;
	x->borrows = x->not_leader = x->moved = false;
	x->recall_at_ns = 0;
}

static void
take_outcome(Router *r, Exchange *x)
{
	if (x->lacks_outcomes)
		count_lost_answer(LOST_UNKNOWN);
	else if (x->done > x->noted.answered)
		count_lost_answer(LOST_FOUND);
	r->has_lost_write |= x->lacks_outcomes;
	x->was_recalled = true;
	x->noted.recalls = false;
	end_recall(x, x->done == x->requests.len ? EXCHANGE_ANSWERED : EXCHANGE_REFUSED);
	if (x->state == EXCHANGE_REFUSED)
		count_lost_answer(LOST_REPEATED);
}

bool
recall_is_next(Router *r, uint64_t now_ns, uint64_t deadline_ns)
{
	Exchange *x = r->exchange;

	if (x->place == ROUTE_BORROWED)
		return false;
	if (x->state == EXCHANGE_RECALLED) {
		take_outcome(r, x);
		return false;
	}
	if (!x->noted.recalls) {
		x->noted.recalls = recall_is_possible(x);
		x->recall_until_ns = max_u64(deadline_ns, r->tries.since_ns + MS_NS * (uint64_t) x->recall_ms);
		x->recall_at_ns = now_ns;
	}
	if (x->noted.recalls && !x->cut && now_ns < x->recall_until_ns && !(x->slow && x->client->input_ended)) {
		if (x->recall_at_ns == 0)
			x->recall_at_ns = now_ns + PAUSE_NS;
		return true;
	}
	if (x->noted.recalls)
		end_recall(x, EXCHANGE_LOST);
	if (x->once && !x->borrows)
		count_lost_answer(LOST_UNKNOWN);
	return false;
}

/* This node may have been elected meanwhile. */
void
recall_prepare(Exchange *x)
{
	x->borrows = x->place == ROUTE_LEADER && wal_generation_open(wal_generation());
	x->noted.answered = (uint32_t) x->done;
	x->recall_at_ns = 0;
	x->state = EXCHANGE_IDLE;
}

bool
route_was_noted(const Router *r)
{
	return r->exchange != NULL && r->exchange->noted.id.since != 0;
}

bool
route_recall_has_failed(const Router *r)
{
	return r->exchange != NULL && r->exchange->noted.recalls;
}

/* ---- at the leader */

Status
route_recall_borrowed(Router *r)
{
	Client *c = r->client;
	const RouteRequest q = { .bytes = slice_buf(&c->in) };
	ExchangeState how = EXCHANGE_REFUSED;
	const Exchange *x;

	if (!r->asks)
		route_begin_batch(r);
	if (r->asks || wal_generation_open(wal_generation())) {
		Status st = pooled_exchange(r, ROUTE_BORROWED, &q, &how);

		if (st != ST_OK)
			return client_is_parked(c) ? ST_OK : st;
	}
	if (how != EXCHANGE_RECALLED)
		return ST_NOT_LEADER;
	x = r->exchange;
	c->notes->lacks_outcomes = x->lacks_outcomes;
	c->in.len = c->in_at = x->done;
	return buf_append_slice(&c->out, slice_buf(&x->answers));
}
