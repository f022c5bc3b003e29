/*
 * route_questions.c - asks several shards at the same time (backend/route_questions.h). Runs in a backend.
 *
 * A command that needs all shards should not wait for them one after the other. So it makes a subrequest for each
 * shard, a *question*, and all are sent before any answer is awaited. In a process that serves many clients, each
 * question has its own forwarding state (a Router), so it is retried independently.
 *
 * Questions are kept for the client's next command. The other node then sees the same id on the shared connection, and
 * can reuse its state for that client.
 */
#include "backend/route_questions.h"

#include <stdlib.h>

#include "backend/ops.h"
#include "backend/shards.h"
#include "common/integer.h"
#include "link.h"
#include "route_internal.h"

/* A relay waits this long beyond a deadline. A subrequest whose timeout is shorter gets no such grace period. */
#define BRIEF_MS 1000

Status
route_question(Router *r, uint16_t shard, RouteQuestion **out)
{
	RouteQuestion **at = &r->questions, *q;

	while (*at != NULL && (*at)->shard < shard)
		at = &(*at)->next;
	q = *at;
	if (q == NULL || q->shard != shard) {
		q = calloc(1, sizeof *q);
		if (q == NULL) {
			(void) status_fail(ST_OUT_OF_MEMORY, "no memory to ask the shards");
			return ST_OUT_OF_MEMORY;
		}
		q->shard = shard;
		q->way = (Router){ .kind = r->kind, .client = r->client };
		q->next = *at;
		*at = q;
	}
	q->open = true;
	*out = q;
	return ST_OK;
}

RouteQuestion *
route_next_question(const Router *r, const RouteQuestion *q)
{
	RouteQuestion *next = q != NULL ? q->next : r->questions;

	while (next != NULL && !next->open)
		next = next->next;
	return next;
}

static Status
end_with(RouteQuestion *q, Status outcome, Slice answer)
{
	q->ended = true;
	q->outcome = outcome;
	return buf_set(&q->answer, outcome == ST_OK ? answer : slice_str(status_detail()));
}

static Status
find_destination(const Router *r, const RouteQuestion *q, RouteDestination *destination)
{
	*destination =
		q->shard == shards_self() && !wal_generation_open(wal_generation()) ? ROUTE_LEADER : q->shard;
	return op_shard_addresses(q->shard).len > 0 ? down_check(r, *destination)
												: status_fail(ST_WRONG_SHARD, "the shard is not in the map");
}

static void
complete_request(RouteRequest *request, const RouteQuestion *q)
{
	request->bytes = slice_buf(&q->request);
	if (q->timeout_ms != 0)
		request->timeout_ms = q->timeout_ms;
}

/* ---- on links */

static Status
advance_question(Router *r, RouteQuestion *q, RouteRequest request, RouteAnswer *a)
{
	Router *way = &q->way;
	RouteDestination destination = way->asks ? way->exchange->destination : ROUTE_HERE;
	Status st;

	if (!way->asks)
		KV_TRY(find_destination(r, q, &destination));
	if (request.write)
		KV_TRY(route_record_write(r, destination));
	complete_request(&request, q);
	/* The forwarded context is built from the client's own Router, so the shard is set there. */
	r->asked_shard = (uint16_t) destination;
	st = pooled_ask(way, destination, &request, a);
	r->asked_shard = 0;
	if (st == ST_TIMEOUT)
		down_record_timeout(r, destination, request.timeout_ms);
	return st;
}

static Status
ask_on_links(Router *r, const RouteRequest *how)
{
	Client *c = r->client;
	Park park = { .until_ns = UINT64_MAX };

	for (RouteQuestion *q = NULL; (q = route_next_question(r, q)) != NULL;) {
		RouteAnswer a = { 0 };
		Status st;

		if (q->ended)
			continue;
		st = advance_question(r, q, *how, &a);
		if (st != ST_PARKED) {
			KV_TRY(st == ST_CLOSED ? st : end_with(q, st, a.bytes));
			continue;
		}
		park.on = PARK_LINK;
		park.until_ns =
			min_u64(park.until_ns, c->park.on == PARK_ITERATION ? clock_mono_ns() : c->park.until_ns);
		client_unpark(c);
	}
	return park.on != PARK_NONE ? client_park(c, park) : ST_OK;
}

/* ---- on relays */

static Status
send_on_relay(Router *r, RouteQuestion *q, RouteRequest request)
{
	RouteDestination destination;

	complete_request(&request, q);
	KV_TRY(find_destination(r, q, &destination));
	KV_TRY(route_relay_for(r, destination, slice_of(NULL, 0), &q->via));
	KV_TRY(route_relay_add(q->via, &request));
	if (request.timeout_ms < BRIEF_MS && destination > ROUTE_LEADER)
		q->via->relay.late_ns = BRIEF_MS * MS_NS;
	relay_begin(&q->via->relay, r->kind->relay);
	return ST_OK;
}

static Status
receive_on_relay(Router *r, RouteQuestion *q)
{
	RouteRelay *l = q->via;
	const RelayItem *i = relay_next(&l->relay, r->kind->relay);

	if (relay_has_answer(i))
		return end_with(q, ST_OK, relay_answer(&l->relay, i));
	return end_with(q,
					route_relay_left_it_here(l, i) ? status_fail(ST_WRONG_SHARD, "the leader has changed")
												   : route_relay_failure(l, i),
					slice_of(NULL, 0));
}

static Status
ask_on_relays(Router *r, const RouteRequest *how)
{
	RouteQuestion *q = NULL;
	Status st = ST_OK;

	while ((q = route_next_question(r, q)) != NULL) {
		Status sent = send_on_relay(r, q, *how);

		if (sent != ST_OK && end_with(q, sent, slice_of(NULL, 0)) != ST_OK)
			st = ST_OUT_OF_MEMORY;
	}
	while ((q = route_next_question(r, q)) != NULL) {
		if (!q->ended && receive_on_relay(r, q) != ST_OK)
			st = ST_OUT_OF_MEMORY;
		if (q->via != NULL)
			relay_clear(&q->via->relay);
		q->via = NULL;
	}
	return st;
}

Status
route_ask_all(Router *r, const RouteRequest *how)
{
	KV_ASSERT(!route_gathers(r));
	op_end_read(r->client);
	return r->client->pooled ? ask_on_links(r, how) : ask_on_relays(r, how);
}

/* ---- the end */

void
route_questions_close(Router *r)
{
	for (RouteQuestion *q = r->questions; q != NULL; q = q->next) {
		route_cancel(&q->way);
		route_begin_batch(&q->way);
		q->open = q->ended = false;
		q->timeout_ms = 0;
		q->at = q->request.len = q->answer.len = 0;
	}
}

void
questions_shrink(Router *r, size_t keep)
{
	for (RouteQuestion *q = r->questions; q != NULL; q = q->next) {
		if (q->open || q->request.cap + q->answer.cap <= keep)
			continue;
		buf_free(&q->request);
		buf_free(&q->answer);
		if (q->way.exchange != NULL)
			pooled_shrink(&q->way, keep);
	}
}

void
questions_free(Router *r)
{
	while (r->questions != NULL) {
		RouteQuestion *q = r->questions;

		r->questions = q->next;
		if (q->way.exchange != NULL)
			exchange_free(q->way.exchange);
		buf_free(&q->way.written_shards);
		buf_free(&q->request);
		buf_free(&q->answer);
		free(q);
	}
}
