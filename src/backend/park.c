/*
 * park.c - keeps track of the current client, and suspends its request (backend/park.h).
 *
 * A pool backend serves many clients in one event loop, so no request may sleep there. A request that has to wait
 * *parks*: it returns, and runs again after the event. One that needs to sleep returns NEEDS_BACKEND without having
 * done anything, and a borrowed backend runs it instead.
 */
#include "backend/park.h"

#include "backend/activity.h"
#include "common/kv_assert.h"
#include "common/process_local.h"

static CLIENT_STATE Activity unseen;
CLIENT_STATE Client no_client = { .conn = CONN_NONE,
								  .seat = -1,
								  .activity = &unseen,
								  .permissions = { .number = PERMISSIONS_UNKNOWN,
												   .checked_epoch = PERMISSIONS_UNKNOWN,
												   .fresh = PERMISSIONS_UNKNOWN,
												   .glance = { .shortest = SIZE_MAX } } };
CLIENT_STATE Client *my_client = &no_client;

Status
client_park(Client *c, Park park)
{
	KV_ASSERT(park.on != PARK_NONE);
	c->park = park;
	return status_fail(ST_PARKED, "the request has to wait");
}

Status
client_require_backend(Client *c)
{
	KV_ASSERT(c->pooled);
	c->interrupted_for_backend = true;
	return status_fail(ST_NEEDS_BACKEND, "the request needs a backend of its own");
}
