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
 * The Client remembers the interruption, too. The storage engine reports a read that it has not made only as BUSY, and
 * a command may treat any failure of a lookup alike. client_interruption() gives the true code after such a step.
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
	return client_park(c, (Park){ .on = PARK_TIME, .until_ns = clock_mono_ns() + ms * MS_NS });
}

/* Parks the client until the other clients have run, and it has read most of its answers. Returns PARKED. */
static inline Status
client_yield(Client *c)
{
	return client_park(c, (Park){ .on = PARK_ITERATION });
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

/* Marks the request as needing a borrowed backend, and returns NEEDS_BACKEND. REQUIRES Client.pooled. */
Status client_require_backend(Client *c);

static inline bool
client_is_interrupted(const Client *c)
{
	return c->needs_backend || client_is_parked(c);
}

/* Returns PARKED or NEEDS_BACKEND if the request is interrupted, and otherwise OK. */
static inline Status
client_interruption(const Client *c)
{
	return client_is_parked(c) ? ST_PARKED : c->needs_backend ? ST_NEEDS_BACKEND : ST_OK;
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

/* Clears Client.needs_backend, and returns its previous value. */
static inline bool
client_take_needs_backend(Client *c)
{
	bool needed_backend = c->needs_backend;

	c->needs_backend = false;
	return needed_backend;
}

static inline void
client_unpark(Client *c)
{
	c->park = (Park){ 0 };
}

#endif
