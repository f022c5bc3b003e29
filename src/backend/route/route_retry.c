/*
 * route_retry.c - requests that were refused because leadership or a range has moved are tried again. A backend.
 *
 * A client should not see an error for an election, or for a move of keys between shards. A request that is refused for
 * such a reason has done nothing, so it is safe to retry, with growing pauses, until its deadline. There are two ways:
 *  - A request that was forwarded, or that runs by itself, goes to the leader or the new shard: follow_redirects().
 *  - Requests of a pipeline that ran here together are parsed again from the input, and so are routed again:
 *    route_rewind(). The Redis protocol asks for this, because its clients do not repeat requests themselves.
 *
 * Requests that got no answer at all are handled in relay.c and route_recall.c.
 */
#include "backend/gateway_map.h"
#include "backend/ops.h"
#include "backend/shards.h"
#include "common/elog.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "link.h"
#include "port/clock.h"
#include "link_origin.h"
#include "route_internal.h"

/* The first tries do not wait: one goes to the leader, and one to the shard that it names. */
#define PROMPT_TRIES 2
/* The first pause between tries. Each further pause is twice as long. */
#define FIRST_PAUSE_US 1000
/* How often the pause is doubled, which makes the longest one 16 ms. */
#define DOUBLINGS 4
/*
 * After this many refusals by another shard, the map counts as outdated. They take about 50 ms, and most handovers of a
 * range end sooner.
 */
#define DOUBT_TRIES 8

/* ---- pauses */

bool
route_has_time(RouteTries *t, int timeout_ms)
{
	uint64_t now = clock_mono_ns();

	if (t->since_ns == 0)
		t->since_ns = now;
	return (!child_stop || my_client->pooled || t->n < PROMPT_TRIES) &&
		   now - t->since_ns <= UINT64_C(1000000) * (uint64_t) timeout_ms;
}

/* The client's open read ends before the pause, because the shard map is read again afterwards. */
Status
route_pause(Router *r, RouteTries *t)
{
	int pauses = t->n++ - PROMPT_TRIES;
	uint64_t us = pauses < 0 ? 0 : (uint64_t) FIRST_PAUSE_US << (pauses < DOUBLINGS ? pauses : DOUBLINGS);

	op_end_read(r->client);
	if (r->client->pooled)
		return us == 0 ? client_yield(r->client) : client_park_for_ms(r->client, us / 1000);
	if (us > 0)
		procslot_sleep(procslot_prepare_sleep(), us);
	shards_look();
	return ST_OK;
}

/* ---- refusals */

void
route_doubt_map(Router *r, RouteDestination destination, const RouteTries *t)
{
	link_origin->doubt_map(r, destination, t);
}

void
route_doubt_map_of_node(Router *r, RouteDestination destination, const RouteTries *t)
{
	if (destination <= ROUTE_LEADER || destination == shards_self() || r->kind->rereads_ms == 0)
		return;
	r->wants_table = t->n > 0 && t->n % DOUBT_TRIES == 0;
	if (!r->wants_table || r->client->pooled)
		return;
	r->wants_table = false;
	op_end_read(r->client);
	/* A failure is harmless, because a later try asks again. */
	if (shards_fetch_hints((uint16_t) destination) != ST_OK)
		elog(LOG_LEVEL_DEBUG, "shard %d does not tell its ranges: %s", (int) destination, status_detail());
}

bool
route_redirect(Router *r, RouteDestination shard, Slice nodes)
{
	if (!r->following || (shard != ROUTE_LEADER && !route_crosses_shards(r)))
		return false;
	if (shard == ROUTE_LEADER || shard == shards_self()) {
		shard = ROUTE_LEADER;
		nodes = slice_of(NULL, 0);
	} else if (nodes.len == 0 && op_shard_addresses((uint16_t) shard).len == 0) {
		return false;
	}
	r->to = shard;
	r->pending = buf_set(&r->to_nodes, nodes) == ST_OK;
	return r->pending;
}

/* Is a refusal passed back on the link on which the request came? The process at its other end then tries again. */
static bool
reports_refusals(const Router *r)
{
	return r->client->linked && (r->from_node || r->client->link.refused_for != 0 ||
								 (follower_serves(&r->client->follower) && !r->following));
}

/* Turns an error of a read at this follower into NOT_LEADER if the leader may be able to serve the read. */
static Status
leave_to_leader(FollowerReads *f, Status st)
{
	if (st == ST_CORRUPT || st == ST_IO_ERROR)
		follower_give_up(f, WAY_REPAIR);
	else if (st == ST_WRONG_SHARD || st == ST_STARTING)
		follower_give_up(f, WAY_MOVE);
	else if (st == ST_NOT_LEADER)
		follower_give_up(f, WAY_COMMAND);
	else
		return st;
	return ST_NOT_LEADER;
}

bool
route_takes(Router *r, Status st)
{
	bool to_leader;

	if (follower_serves(&r->client->follower) && !(r->following && st == ST_WRONG_SHARD))
		st = leave_to_leader(&r->client->follower, st);
	to_leader = st == ST_NOT_LEADER;
	if (reports_refusals(r) && (to_leader || (st == ST_WRONG_SHARD && !r->knows_shards && !r->following))) {
		if (r->final || r->client->txn != NULL)
			return false;
		r->client->link.refused = st;
		return r->rewinds = true;
	}
	if (to_leader ? !route_forwards(r, false) : st != ST_WRONG_SHARD)
		return false;
	if (r->following)
		return (to_leader || op_wrong_shard()->shard != 0) &&
			   route_redirect(r, to_leader ? ROUTE_LEADER : op_wrong_shard()->shard, slice_of(NULL, 0));
	if (r->kind->rereads_ms == 0 || r->final || r->client->txn != NULL || r->from_node ||
		(!to_leader && !route_crosses_shards(r)))
		return false;
	r->rewinds = r->rewinds || route_has_time(&r->tries, r->kind->rereads_ms);
	return r->rewinds;
}

/* ---- one request follows */

static Status
refuse_request(Router *r, const RouteRequest *q, RouteDestination destination, Status why,
			   const RouteRelay *doubt)
{
	r->following = false;
	r->final = true;
	return r->kind->refuse(r, q, destination, why, doubt);
}

static Status
take_item(RouteRelay *l, const RouteRequest *q, const RelayItem *i)
{
	Router *r = l->router;
	const RouteRelay *doubt = i->doubt ? l : NULL;

	if (relay_has_answer(i))
		return r->kind->answer(l, q, i);
	if (route_relay_left_it_here(l, i))
		return r->kind->run(r, q, doubt);
	return refuse_request(r, q, l->destination, route_relay_failure(l, i), doubt);
}

/* Tries the request once at Router.to, in the time that the earlier tries have left. */
static Status
try_there(Router *r, const RouteRequest *q, const RouteTries *tries)
{
	RouteRelay *l = NULL;
	Status st;

	if (r->to == ROUTE_LEADER && !route_to_leader(r, false))
		return r->kind->run(r, q, NULL);
	st = route_relay_for(r, r->to, slice_buf(&r->to_nodes), &l);
	if (st != ST_OK || l == NULL)
		return refuse_request(r, q, r->to, st, NULL);
	st = route_relay_add(l, q);
	l->relay.late_ns += clock_mono_ns() - tries->since_ns;
	if (st == ST_OK)
		st = take_item(l, q, relay_next(&l->relay, r->kind->relay));
	relay_clear(&l->relay);
	return st;
}

Status
route_time_is_over(RouteDestination to)
{
	return status_fail(ST_TIMEOUT, to == ROUTE_LEADER
									   ? "no leader took the request in time, and nothing was done"
									   : "the key is moving to another shard, which takes too long");
}

/*
 * Retries the request for as long as it is redirected and has time. The first try has ended with `st`. Its answer
 * begins at offset `out_start` of Client.out, and each further try replaces that answer.
 */
static Status
follow_redirects(Router *r, const RouteRequest *q, RouteTries tries, size_t out_start, Status st)
{
	while (st == ST_OK && r->pending) {
		r->pending = false;
		r->client->out.len = out_start;
		if (route_has_time(&tries, q->timeout_ms)) {
			(void) route_pause(r, &tries);
			st = try_there(r, q, &tries);
		} else {
			st = refuse_request(r, q, r->to, route_time_is_over(r->to), NULL);
		}
	}
	r->following = r->pending = false;
	return st;
}

Status
retry_answer(RouteRelay *l, const RelayItem *i)
{
	Router *r = l->router;
	size_t out_start = r->client->out.len;
	const RouteRequest q = { .bytes = slice_of(l->relay.requests.data + i->at, i->len),
							 .tag = i->tag,
							 .write = i->write,
							 .once = i->once,
							 .timeout_ms = i->timeout_ms,
							 .slow = i->slow };

	r->following = true;
	return follow_redirects(r, &q, (RouteTries){ 0 }, out_start, take_item(l, &q, i));
}

Status
route_run(Router *r, const RouteRequest *q)
{
	size_t out_start = r->client->out.len;
	const RouteTries tries = { .since_ns = clock_mono_ns() };

	KV_ASSERT(!route_gathers(r) && !r->following && !r->client->pooled);
	r->following = true;
	return follow_redirects(r, q, tries, out_start, r->kind->run(r, q, NULL));
}

/* ---- a pipeline is read again */

Status
route_rewind(Router *r)
{
	Client *c = r->client;

	r->rewinds = r->borrows = false;
	client_cancel_needs_backend(c);
	c->in_at = r->safe_in;
	c->out.len = r->safe_out;
	if (c->link.refused == ST_OK)
		return route_pause(r, &r->tries);
	c->in.len = r->safe_in;
	return ST_OK;
}

/* ---- steps of a command */

Status
route_at_leader(Router *r, Slice key, int database, RouteHere here, RouteThere there, void *arg)
{
	const RouteRequest q = { .key = key, .database = database, .needs_leader = true };

	r->final = true;
	for (;;) {
		RouteDestination destination = r->asks ? r->exchange->destination : route_destination(r, &q);
		bool elected = false;
		Status st = client_check_result(
			r->client, destination != ROUTE_HERE ? there(arg, destination, &elected) : here(arg));
		bool moved = st == ST_WRONG_SHARD && (reports_refusals(r) || route_crosses_shards(r));

		if (elected)
			continue;
		if ((!moved && (destination != ROUTE_HERE || st != ST_NOT_LEADER)) || status_is_interruption(st))
			return st;
		r->final = !reports_refusals(r);
		if (!(moved ? !r->from_node : route_forwards(r, false)) || r->client->link.refused_for != 0 ||
			!route_has_time(&r->tries, r->kind->rereads_ms))
			return st;
		route_doubt_map(r, destination, &r->tries);
		KV_TRY(route_pause(r, &r->tries));
	}
}
