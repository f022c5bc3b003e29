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
	int timeout_ms; /* 0: that of route_ask_all() */
	bool ended;
	/* As of route_ask(). WRONG_SHARD: nothing was done, because the map or the leader has changed; ask again. */
	Status outcome;
	Buf answer; /* if the outcome is not OK, its text */
	size_t at;  /* the caller's; it begins as 0 */
	/* This is the caller's, too, but it stays when the question is closed. */
	uint64_t brief_until_ns;

	/* route_questions.c */
	bool open;
	Router way;      /* of a pooled client */
	RouteLink *link; /* of any other */
	struct RouteQuestion *next;
} RouteQuestion;

/* The open question for this shard. If there is none, an empty one is opened. */
KV_CHECK Status route_question(Router *r, uint16_t shard, RouteQuestion **out);
/* The open question after q, or the first one for NULL, in the order of the shards. NULL: that was the last one. */
RouteQuestion *route_next_question(const Router *r, const RouteQuestion *q);
/*
 * Send the open questions, which `how` describes except for their bytes. OK: all have ended. PARKED: a pooled client
 * has parked, and some may have ended. REQUIRES that no request has gathered.
 */
KV_CHECK Status route_ask_all(Router *r, const RouteRequest *how);
/* Questions that have not ended are given up. */
void route_questions_close(Router *r);

#endif
