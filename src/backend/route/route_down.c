/*
 * route_down.c - a pipeline waits only once for a shard that is down, or for a missing leader. A backend.
 *
 * Otherwise a pipeline of 100 requests would wait through 100 timeouts in a row. So when a request has timed out, its
 * destination (*place*) is noted here, and later requests of that pipeline for the same place are refused at once. They
 * have not left, so they have certainly done nothing. The note expires, so that an endless pipeline notices a recovery.
 */
#include "port/clock.h"
#include "route_internal.h"

/* An endless pipeline has to notice that the place is back, so it tries again after RouteKind.silence_ms. */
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
down_note(Router *r, RouteDestination destination, int timeout_ms)
{
	RouteDown *d = &r->down;
	uint64_t now_ns = clock_mono_ns(), patience_ns = MS_NS * (uint64_t) r->kind->silence_ms;

	/* A question that had only a moment, such as that of INFO, says little about its place. */
	if (!d->applies || destination < ROUTE_LEADER || timeout_ms < r->kind->silence_ms)
		return;
	/* The earlier places stay if this wait began while they counted. Else two of them would take turns. */
	if (!is_current(d, now_ns > patience_ns ? now_ns - patience_ns : 0))
		buf_clear(&d->destinations.buf);
	/* Without memory for the note, the next request only waits again. */
	if (is_listed(d, destination) ||
		buf_append(&d->destinations.buf, &destination, sizeof destination) == ST_OK)
		d->until_ns = now_ns + patience_ns;
}

void
route_note_leaderless(Router *r)
{
	down_note(r, ROUTE_LEADER, r->kind->silence_ms);
}

Status
down_check(const Router *r, RouteDestination destination)
{
	const RouteDown *d = &r->down;

	if (!d->applies || !is_listed(d, destination) || !is_current(d, clock_mono_ns()))
		return ST_OK;
	return route_timed_out(destination);
}
