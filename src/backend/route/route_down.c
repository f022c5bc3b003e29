/*
 * route_down.c - a pipeline waits only once for a shard that is down, or for a missing leader. A backend.
 *
 * Otherwise a pipeline of 100 requests would wait through 100 timeouts in a row. So when a request has timed out, its
 * destination is listed here, and later requests of that pipeline for the same destination are refused at once. They
 * have not left, so they have certainly done nothing. The list expires, so that an endless pipeline notices a recovery.
 */
#include "port/clock.h"
#include "route_internal.h"

/*
 * Does the list of unreachable destinations still apply at at_ns? It expires after RouteKind.silence_ms, so that an
 * endless pipeline notices a recovery.
 */
static bool
is_current(const RouteDown *d, uint64_t at_ns)
{
	return d->destinations.buf.len > 0 && at_ns < d->until_ns;
}

static bool
is_listed(const RouteDown *d, RouteDestination destination)
{
	for (size_t at = 0; at < d->destinations.buf.len; at += sizeof destination)
		if (memcmp(d->destinations.buf.data + at, &destination, sizeof destination) == 0)
			return true;
	return false;
}

void
down_record_timeout(Router *r, RouteDestination destination, int timeout_ms)
{
	RouteDown *d = &r->down;
	uint64_t now_ns = clock_mono_ns(), patience_ns = MS_NS * (uint64_t) r->kind->silence_ms;

	/* A request with a very short timeout, such as a subrequest of INFO, says little about its destination. */
	if (!d->applies || destination < ROUTE_LEADER || timeout_ms < r->kind->silence_ms)
		return;
	/*
	 * Keep the earlier destinations if they were still listed when this wait began. Otherwise two unreachable ones
	 * would push each other off the list.
	 */
	if (!is_current(d, now_ns > patience_ns ? now_ns - patience_ns : 0))
		buf_clear(&d->destinations.buf);
	/* Without memory for the entry, the next request only waits again. */
	if (is_listed(d, destination) ||
		buf_append(&d->destinations.buf, &destination, sizeof destination) == ST_OK)
		d->until_ns = now_ns + patience_ns;
}

void
route_record_leaderless(Router *r)
{
	down_record_timeout(r, ROUTE_LEADER, r->kind->silence_ms);
}

Status
down_check(const Router *r, RouteDestination destination)
{
	const RouteDown *d = &r->down;

	if (!d->applies || !is_listed(d, destination) || !is_current(d, clock_mono_ns()))
		return ST_OK;
	return route_timed_out(destination);
}
