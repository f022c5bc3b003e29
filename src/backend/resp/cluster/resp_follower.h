/*
 * resp_follower.h - which Redis reads a follower may answer itself (backend/follower_read.h).
 *
 * Reading from the follower's own store relieves the leader. backend/follower_read.h keeps such reads consistent for
 * Redis and HTTP clients, and these functions add what depends on the Redis command. A client *parks*, which suspends
 * its request, while the follower catches up.
 */
#ifndef BACKEND_RESP_FOLLOWER_H
#define BACKEND_RESP_FOLLOWER_H

#include "backend/follower_read.h"
#include "resp_client.h"

/*
 * Call this for a request that would go to the leader. Changes *destination if this follower can serve it. Returns
 * PARKED if the client has to wait for the follower to catch up.
 */
KV_CHECK Status resp_follower_destination(RespClient *k, const RespRequest *r, RouteDestination *destination);
/* Returns true if this follower may answer the client's consecutive GETs from its own store, in one lookup. */
bool resp_follower_takes_gets(RespClient *k);
/* Sets FollowerReads.skips_round for a request that only reads its keys, if the setting stale_reads applies to it. */
void resp_allow_stale(RespClient *k);
/* Like resp_begin_read() for pipelined GETs, which may be stale in the same way. */
KV_CHECK Status resp_begin_gets(RespClient *k);
/*
 * Returns true if the read that ends at the offset `end` of the input is not yet in the follower's metrics, and marks
 * it as counted. A read may be routed again, for example after a large answer.
 */
bool resp_follower_counts(RespClient *k, size_t end);

#endif
