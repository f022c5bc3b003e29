/*
 * resp_invariants.h - assertions on a Redis client's state between requests, and after a batch of them.
 *
 * Requests can be suspended, forwarded and run again, and state that one leaves behind would harm the next request or
 * another client. README.md describes the pipeline. Only a build with KV_DEBUG checks these.
 */
#ifndef BACKEND_RESP_INVARIANTS_H
#define BACKEND_RESP_INVARIANTS_H

#include "backend/park.h"
#include "common/kv_assert.h"
#include "resp_client.h"

/*
 * Checks the client's state after a request has ended without an interruption. The request may still wait to be logged
 * or forwarded together with later ones.
 */
static inline void
resp_assert_between_requests(const RespClient *k)
{
	[[maybe_unused]] const Client *c = &k->client;

	KV_DEBUG_ASSERT(k->request_at <= c->in_at && c->in_at <= c->in.len);
	KV_DEBUG_ASSERT(k->answered <= c->out.len);
	/* A rewind returns to this checkpoint, so it must neither skip a request nor bring back bytes that were sent. */
	KV_DEBUG_ASSERT(k->router.safe_in <= c->in_at && k->router.safe_out <= c->out.len);
	KV_DEBUG_ASSERT(k->txn == NULL && c->txn == NULL && !k->in_script);
	KV_DEBUG_ASSERT(k->span == NULL && k->block == NULL);
	/* A split runs several requests at once. Each of the later ones then only takes its answer. */
	KV_DEBUG_ASSERT(k->continues == NULL || k->split != NULL);
	KV_DEBUG_ASSERT(client_interruption(c) == ST_OK && !k->router.rewinds && !route_is_asking(&k->router));
}

/*
 * Checks the client's state after a batch has ended with `st`. Other clients run next, and the input is reused unless
 * this client is parked.
 */
static inline void
resp_assert_after_batch(const RespClient *k, Status st)
{
	[[maybe_unused]] const Client *c = &k->client;

	KV_DEBUG_ASSERT(!c->read.is_open && k->txn == NULL && c->txn == NULL);
	KV_DEBUG_ASSERT(c->in_at <= c->in.len);
	/* After a failure the connection is closed, and client_free() cleans up the rest. */
	if (st != ST_OK && st != ST_PARKED)
		return;
	KV_DEBUG_ASSERT(client_interruption(c) == st && !k->router.rewinds);
	if (st == ST_PARKED)
		return;
	KV_DEBUG_ASSERT(!op_writes_wait(c) && !route_gathers(&k->router) && !route_is_asking(&k->router));
	KV_DEBUG_ASSERT(k->span == NULL && k->block == NULL);
	KV_DEBUG_ASSERT((k->split == NULL && k->continues == NULL) || c->closing);
}

#endif
