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

/* resp_announce_check() has to be called when the leader changes, and outside of the pool also so often. */
#define RESP_ANNOUNCE_CHECK_NS UINT64_C(1000000000)

/* It begins as zeros. */
typedef struct RespAnnounced {
	TallyShare share; /* of a pooled client. The rest is for any other */
	Router router;
	RouteLink *link;     /* on which the leader knows all subscriptions; NULL: it does not */
	uint64_t connection; /* RespLink.connections then */
	uint64_t term;       /* of the last try */
	uint64_t check_ns;   /* the next look at the connection, or the next try */
} RespAnnounced;

/*
 * The client has just subscribed to these names (`listen`), or is about to unsubscribe. *position: what the leader had
 * applied then; 0 if this node leads or the leader was not reached. BATCH_TOO_LARGE: the leader's table is full.
 * It may park, and is then called again with the same names.
 */
KV_CHECK Status resp_announce(RespClient *k, bool listen, SubscriptionKind kind, const Slice *names, size_t n,
							  Lsn *position);
/* Tell a leader everything if it does not know it. OUT_OF_MEMORY. */
KV_CHECK Status resp_announce_check(RespClient *k);
/* Have the leader forget everything. The next check tells it anew. */
void resp_announce_end(RespClient *k);
/* A subscription ends, whether or not resp_announce() was told. */
struct Subscription;
void resp_announce_drop(RespClient *k, SubscriptionKind kind, struct Subscription *s);

#endif
