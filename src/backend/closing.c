/*
 * closing.c - says whether the end of a client's input may mean that it has given up (backend/closing.h). Any backend.
 */
#include "backend/closing.h"

#include "backend/activity.h"
#include "backend/pool.h"
#include "port/clock.h"

/* A close that follows the last request sooner than this is no timeout. Its client has never wanted the answers. */
#define TIMEOUT_MIN_NS (200 * MS_NS)

bool
closing_means_done(void)
{
	const PoolKind *kind = my_client->known ? my_client->protocol->pool : NULL;

	return kind != NULL && kind->closes_when_done != NULL && kind->closes_when_done(my_client);
}

bool
closing_is_timeout(uint64_t open_ns)
{
	return open_ns >= my_client->activity->heard_ns + TIMEOUT_MIN_NS && my_client->known &&
		   my_client->protocol->pool != NULL && !closing_means_done();
}
