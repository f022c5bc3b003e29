/*
 * follower_read.h - a follower answers a read from its own store instead of forwarding it, which relieves the leader.
 *
 * To stay linearizable, the follower first applies the log up to a position that it has asked the leader for after
 * the read came (rule R7). A read that may be stale waits only for its connection's own writes (rule R8). The keys
 * that were read are reported to the leader, so that a cache does not evict them as unused (rule R9).
 *
 * The Redis protocol and HTTP call follower_read_begin() for a read that would go to the leader. If follower_serves()
 * is true then, they run the request on this node, just as on a leader. A read that cannot be finished fails with
 * NOT_LEADER, and is forwarded when it runs again.
 */
#ifndef BACKEND_FOLLOWER_READ_H
#define BACKEND_FOLLOWER_READ_H

#include "backend/route.h"

typedef struct FollowerRequest {
	/* True if only the leader can answer the request. */
	bool needs_leader;
	bool may_be_stale;
	/*
	 * The request's keys as the client gave them: every `step`-th of `span` elements. With span 0, it may read any key.
	 */
	const Slice *keys;
	size_t span, step;
	uint8_t space;
	/* Does a later request of the batch go to the leader anyway? It is asked once for a batch. May be NULL. */
	bool (*visits_leader)(const Client *c);
} FollowerRequest;

/* Returns true if stale_reads applies to a connection. `readonly` says that it has asked for reads at replicas. */
bool follower_allows_stale(bool readonly);
/* Returns true if stale_reads lets a leader answer this client's read without a round (ReadOptions.skips_round). */
bool leader_allows_stale(const Router *r, bool readonly);
/*
 * Decides whether this follower serves the read, and stores that in FollowerReads.way. Returns PARKED if the request
 * has to wait, and will run again (backend/park.h).
 */
KV_CHECK Status follower_read_begin(Router *r, const FollowerRequest *q);
/*
 * Like follower_read_begin() for further reads of any keys, if an earlier read of the batch has done all the waiting.
 * Returns true if this follower serves the reads.
 */
bool follower_read_continue(Router *r, bool may_be_stale);
/*
 * Call this after follower_read_begin() or follower_read_continue(). `done` is the number of requests that are answered
 * or forwarded, or 0 if the request will run again.
 */
void follower_read_end(Client *c, uint32_t done);

#endif
