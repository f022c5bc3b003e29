/*
 * resp_follower.h - which Redis reads a follower may answer itself (backend/follower_read.h).
 *
 * Reading from the follower's own store relieves the leader. backend/follower_read.h keeps such reads consistent for
 * Redis and HTTP clients, and these functions add what depends on the Redis command. A *place* is where a request runs.
 * A client *parks*, which suspends its request, while the follower catches up.
 */
#ifndef BACKEND_RESP_FOLLOWER_H
#define BACKEND_RESP_FOLLOWER_H

#include "backend/follower_read.h"
#include "resp_client.h"

/* The request would go to the leader. *place changes if this node serves it. PARKED: the client has parked. */
KV_CHECK Status resp_follower_destination(RespClient *k, const RespRequest *r, RouteDestination *destination);
/* May consecutive GETs be looked up together here? */
bool resp_follower_takes_gets(RespClient *k);
/* Has the read that ends here in the input yet to be counted? After a large answer, reads are routed again. */
bool resp_follower_counts(RespClient *k, size_t end);

#endif
