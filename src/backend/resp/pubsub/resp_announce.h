/*
 * resp_announce.h - a follower's backend tells the leader of its client's subscriptions, so that they are counted.
 *
 * The leader answers PUBLISH and PUBSUB with the number of subscribers on all nodes. A process that serves many clients
 * (a pool backend) sends it their sums, a *tally* (resp_tally.h). Any other backend sends KVD LISTEN and KVD UNLISTEN
 * on a connection of its own, and the leader counts those subscriptions until that connection ends (resp_channels.h).
 *
 * The messages themselves reach a follower through the Raft log. So if the leader cannot be told, a subscriber still
 * gets all messages, and is only missing from the counts.
 */
#ifndef BACKEND_RESP_ANNOUNCE_H
#define BACKEND_RESP_ANNOUNCE_H

#include "resp_tally.h"

/*
 * The interval at which a backend outside the pool calls resp_announce_check(). It is also called when the leader
 * changes.
 */
#define RESP_ANNOUNCE_CHECK_NS UINT64_C(1000000000)

/* What the leader has been told about a client's subscriptions at a follower. It begins as zeros. */
typedef struct RespAnnounced {
	/*
	 * A pooled client's part in its process's counts of subscribers. The other fields are for a client outside the
	 * pool.
	 */
	TallyShare share;
	Router router;
	/* The connection on which the leader knows all subscriptions, or NULL if the leader does not know them. */
	RouteRelay *via;
	/* The value of RespRelay.connections when the leader was told, which reveals a reconnection. */
	uint64_t connection;
	/* The Raft term of the last try to tell the leader. */
	uint64_t term;
	/* When the connection is checked next, or the leader is tried again. */
	uint64_t check_ns;
} RespAnnounced;

/*
 * Tells the leader that the client has just subscribed to these names (`listen`), or is about to unsubscribe. *position
 * is the log position that the leader had applied, or 0 if this node leads or the leader was not reached. Returns
 * BATCH_TOO_LARGE if the leader's table is full. If the client parks, call this again with the same names.
 */
KV_CHECK Status resp_announce(RespClient *k, bool listen, SubscriptionKind kind, const Slice *names, size_t n,
							  Lsn *position);
/* Tells the leader all of the client's subscriptions, unless it knows them already. It may fail with OUT_OF_MEMORY. */
KV_CHECK Status resp_announce_check(RespClient *k);
/* Makes the leader forget the client's subscriptions. The next resp_announce_check() reports those that are left. */
void resp_announce_end(RespClient *k);
/*
 * resp_announce_drop() takes a subscription that ends out of the process's counts, whether or not resp_announce() was
 * called for it.
 */
struct Subscription;
void resp_announce_drop(RespClient *k, SubscriptionKind kind, struct Subscription *s);

#endif
