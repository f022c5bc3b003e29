/*
 * park.h - a request that cannot finish now returns, and runs again later (src/backend/serve/README.md).
 *
 * A pool backend serves many clients (*pooled* clients) in one event loop. If one request slept, for example until
 * the log is synced, all of them would wait. A request has no stack of its own to suspend, so it returns instead.
 *
 * A request is *interrupted* in one of two ways. Its protocol then drops what the request has answered so far.
 *  - PARKED: the loop runs the request again from its bytes after the event that it waits for, or earlier. It has done
 *    nothing, or it keeps what it has done in its Client. It holds no read and no contention lock.
 *  - NEEDS_BACKEND: the request has done nothing, and a borrowed backend runs it, which may sleep. Only a pooled client
 *    gets this.
 *
 * Callers tell these from failures by the result alone, so each function has to return them unchanged. A read that the
 * storage engine has not made returns NEEDS_BACKEND, too. A function that takes that for a missing key has a bug, which
 * would give a wrong answer only under load. client_check_result() finds such a bug: a build for debugging stops there,
 * and any other build continues with the right code, before the request has an effect.
 *
 * Client.in neither moves nor grows while a request is parked.
 */
#ifndef BACKEND_PARK_H
#define BACKEND_PARK_H

#include "backend/client.h"
#include "common/kv_assert.h"
#include "port/clock.h"

/* How long one request may compute in a pool backend. */
#define CLIENT_BUDGET_NS UINT64_C(3000000)

/*
 * Parks the client's request until the event in `park`, and returns PARKED. A change of this node's role or leader, and
 * a stop, wake every parked client.
 */
Status client_park(Client *c, Park park);

static inline Status
client_park_for_ms(Client *c, uint64_t ms)
{
	return client_park(c, (Park) { .on = PARK_TIME, .until_ns = clock_mono_ns() + ms * MS_NS });
}

/* Parks the client until the other clients have run, and it has read most of its answers. Returns PARKED. */
static inline Status
client_yield(Client *c)
{
	return client_park(c, (Park) { .on = PARK_ITERATION });
}

/*
 * Returns true if a pooled client has used up its time slice, or has many unsent answers. Ask this between two
 * requests, or two pages.
 */
static inline bool
client_should_yield(const Client *c)
{
	return c->pooled && (c->pool.congested || clock_mono_ns() >= c->pool.slice_ends_ns);
}

static inline bool
client_is_parked(const Client *c)
{
	return c->park.on != PARK_NONE;
}

/*
 * Returns true if the client runs in a borrowed backend. The pool backend has then counted its requests already, and
 * has shown them to MONITOR.
 */
static inline bool
client_is_borrowed(const Client *c)
{
	return c->linked && !c->pooled;
}

/* Is this process the client's alone, for as long as its connection lasts? */
static inline bool
client_owns_backend(const Client *c)
{
	return !c->pooled && !c->linked;
}

/* Returns true if `st` is PARKED or NEEDS_BACKEND. */
static inline bool
status_is_interruption(Status st)
{
	return st == ST_PARKED || st == ST_NEEDS_BACKEND;
}

/* Returns `st` if it is an interruption, and otherwise OK. A caller that may ignore all failures uses this. */
static inline Status
status_if_interruption(Status st)
{
	return status_is_interruption(st) ? st : ST_OK;
}

/* Marks the request as needing a borrowed backend, and returns NEEDS_BACKEND. REQUIRES Client.pooled. */
Status client_require_backend(Client *c);

/* Returns the interruption that is in effect, which is PARKED or NEEDS_BACKEND, or else OK. This is for assertions. */
static inline Status
client_interruption(const Client *c)
{
	return client_is_parked(c) ? ST_PARKED : c->interrupted_for_backend ? ST_NEEDS_BACKEND : ST_OK;
}

/* Asserts that a step which has returned `st` has not lost the code of an interruption. Returns the right code. */
static inline Status
client_check_result(const Client *c, Status st)
{
	Status interruption = client_interruption(c);

	KV_DEBUG_ASSERT(interruption == ST_OK || interruption == st);
	return interruption != ST_OK ? interruption : st;
}

/* Asserts that no earlier step has lost the code of an interruption. A step that has an effect begins with this. */
static inline Status
client_check_uninterrupted(const Client *c)
{
	return client_check_result(c, ST_OK);
}

/*
 * Each protocol passes a code through this function before it encodes an error. A code of control flow there is a bug.
 * A client can safely repeat such a request, so only a build for debugging stops.
 */
static inline Status
status_for_client(Status code)
{
	KV_DEBUG_ASSERT(!status_is_control(code));
	return status_is_control(code) ? ST_BUSY : code;
}

/*
 * Only the next two functions end an interruption. The interrupted step has no result, so their caller has to repeat
 * it, have it done elsewhere, or be right without it.
 */

static inline void
client_cancel_needs_backend(Client *c)
{
	c->interrupted_for_backend = false;
}

static inline void
client_unpark(Client *c)
{
	c->park = (Park) { 0 };
}

#endif
