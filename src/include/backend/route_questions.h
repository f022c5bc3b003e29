/*
 * route_questions.h - one request asks the leaders of several shards at the same time.
 *
 * A command that needs several shards should not wait for them one after the other. So it makes a subrequest for each,
 * a *question*, and sends them together. A client that shares its process (a *pooled* one) is suspended meanwhile: it
 * *parks*.
 *
 *   for each shard:  route_question(), and fill in its request
 *   route_ask_all(), again after each time that the client has parked
 *   read the outcomes, then route_questions_close()
 *
 * The node's own shard is asked like any other, so a request has one way to wait and to fail.
 */
#ifndef BACKEND_ROUTE_QUESTIONS_H
#define BACKEND_ROUTE_QUESTIONS_H

#include "backend/route.h"

typedef struct RouteQuestion {
	uint16_t shard;
	Buf request;
	/* The timeout of this question. With 0, the timeout given to route_ask_all() applies. */
	int timeout_ms;
	bool ended;
	/*
	 * The status as route_ask() would return it. WRONG_SHARD means that nothing was done, because the map or the leader
	 * has changed, and the caller should ask again.
	 */
	Status outcome;
	/* The answer, or the error text if the outcome is not OK. */
	Buf answer;
	/* A position for the caller's own use. It begins as 0. */
	size_t at;
	/* For the caller's own use. Unlike `at`, it keeps its value when the question is closed. */
	uint64_t brief_until_ns;

	/* The remaining fields are private to route_questions.c. */
	bool open;
	/* The router that forwards the question of a pooled client. */
	Router way;
	/* The connection that forwards the question of a client that is not pooled. */
	RouteRelay *via;
	struct RouteQuestion *next;
} RouteQuestion;

/* Gets the open question for this shard. If there is none, an empty one is opened. */
KV_CHECK Status route_question(Router *r, uint16_t shard, RouteQuestion **out);
/*
 * Returns the open question after q in the order of the shards, or the first one if q is NULL. Returns NULL at the end.
 */
RouteQuestion *route_next_question(const Router *r, const RouteQuestion *q);
/*
 * Sends the open questions, which `how` describes except for their bytes. Returns OK when all have ended, and PARKED
 * while a pooled client waits, in which case some may have ended. REQUIRES that no request is queued for forwarding.
 */
KV_CHECK Status route_ask_all(Router *r, const RouteRequest *how);
/* Closes all questions. Those that have not ended are cancelled. */
void route_questions_close(Router *r);

#endif
