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
	bool needs_leader; /* only the leader can answer it */
	bool may_be_stale;
	/* Every `step`-th one of `span` keys, as the client gave them. span 0: it may read any key. */
	const Slice *keys;
	size_t span, step;
	uint8_t space;
	/* Does a later request of the batch go to the leader anyway? It is asked once for a batch. May be NULL. */
	bool (*visits_leader)(const Client *c);
} FollowerRequest;

/* Does the setting stale_reads apply to a connection? readonly: the connection has asked for reads at replicas. */
bool follower_allows_stale(bool readonly);
/* Chooses FollowerReads.way. PARKED: the request is suspended, and will run again (backend/park.h). */
KV_CHECK Status follower_read_begin(Router *r, const FollowerRequest *q);
/* The same for further reads of any keys, if an earlier read of the batch has done all the waiting. */
bool follower_read_continue(Router *r, bool may_be_stale);
/* After either of them, `done` requests are answered or on their way. 0: the request runs again. */
void follower_read_end(Client *c, uint32_t done);

#endif
