/*
 * closing.c - tells a library that has given up from a client that only sends no more (backend/closing.h).
 *
 * Any backend. The protocol is asked first, and the rest is judged by what the connection has carried.
 */
#include "backend/closing.h"

#include "backend/activity.h"
#include "port/clock.h"

/* A close that follows the last request sooner than this is no timeout. Its client has never wanted the answers. */
#define TIMEOUT_MIN_NS (200 * MS_NS)
/* Many libraries do not name themselves. A connection that has carried this many requests is taken for a library's. */
#define LIBRARY_REQUESTS 3

Closing
closing_of_client(void)
{
	const Client *c = my_client;
	const PoolKind *kind = c->protocol->pool;
	Closing told;

	if (!c->known || kind == NULL)
		return CLOSES_EITHER_WAY;
	told = kind->closing != NULL ? kind->closing(c) : CLOSES_EITHER_WAY;
	if (told == CLOSES_EITHER_WAY &&
		(c->activity->text[ACTIVITY_LIBRARY][0] != '\0' || c->activity->requests >= LIBRARY_REQUESTS))
		return CLOSES_TO_GIVE_UP;
	return told;
}

bool
closing_is_timeout(uint64_t open_ns)
{
	return open_ns >= my_client->activity->heard_ns + TIMEOUT_MIN_NS &&
		   closing_of_client() == CLOSES_TO_GIVE_UP;
}
