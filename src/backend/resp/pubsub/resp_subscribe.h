/*
 * resp_subscribe.h - a client's subscriptions, and the messages that they get.
 *
 * Published messages and changes of keys reach every node in the Raft log. So a subscription is a channel or pattern
 * with a log position (a *cursor*), from which on the subscriber's own process reads them (resp_feed.h).
 *
 * kvd also announces failovers on the channels of Redis Sentinel. Those messages are not in the log: the process
 * compares the state of the cluster with what it has last reported (resp_events.h).
 */
#ifndef BACKEND_RESP_SUBSCRIBE_H
#define BACKEND_RESP_SUBSCRIBE_H

#include "common/key_table.h"
#include "resp_announce.h"
#include "resp_keyspace.h"
#include "cluster/resp_endpoints.h"
#include "resp_remote.h"

/* The channel on which RESP2 gets the invalidations of CLIENT TRACKING. */
#define RESP_INVALIDATE_CHANNEL "__redis__:invalidate"

typedef struct Subscription {
	Slice name;      /* comes first: common/key_table.h */
	uint64_t from;   /* it gets the changes from this cursor on. 0: it gets nothing from the log */
	uint32_t member; /* in the table of channels; 0: none */
	bool tallied;    /* it counts in RespAnnounced.share */
	bool sentinel;   /* it is, or matches, a channel of Sentinel */
	bool is_new;     /* the events that have come from other shards are older than it */
} Subscription;

struct RespSubscriptions {
	KeyTable of[SUBSCRIPTION_KINDS]; /* Subscription[] */
	size_t to_log, to_sentinel;      /* how many have a cursor; how many are `sentinel` */
	RespEndpoints *reported;         /* to the latter; NULL: there has been none */
	bool hears_of_keys;              /* one of them could get keyspace notifications */
	uint64_t shard_table;            /* shard_number() when the shard channels were last checked */
	Buf channel;                     /* scratch, for notifications */
	RespAnnounced announced;
	Remote remote;
	/* Of the command that is under way. */
	size_t first_new; /* its subscriptions begin here in their table */
	Lsn ends_at;      /* its subscriptions get the messages below this position */
};

static inline size_t
resp_subscriptions(const RespClient *k, SubscriptionKind kind)
{
	return k->subscriptions != NULL ? k->subscriptions->of[kind].n : 0;
}

static inline bool
resp_subscribed_to_log(const RespClient *k)
{
	return k->subscriptions != NULL && k->subscriptions->to_log > 0;
}

static inline bool
resp_subscribed_to_sentinel(const RespClient *k)
{
	return k->subscriptions != NULL && k->subscriptions->to_sentinel > 0;
}

/* RESP2 cannot tell messages from answers, so a subscriber may send only a few commands. */
static inline bool
resp_only_listens(const RespClient *k)
{
	return k->subscriptions != NULL && k->version == 2;
}

/* ---- resp_cmd_subscribe.c */
/* Does a plain client subscribe or unsubscribe? Then the shard of a channel does not matter. */
bool resp_listens_everywhere(const RespClient *k, const RespRequest *r);
/* Is this one of these commands? The error for any other. */
bool resp_listener_may(const RespRequest *r);
KV_CHECK Status resp_refuse_listener(RespClient *k, const RespRequest *r);

/* ---- resp_subscribe.c */
/*
 * May the client get what is published there? as_sentinel: it is enough that a channel of Sentinel is among that.
 * REQUIRES a valid login. DENIED, KEY_TOO_LARGE, OUT_OF_MEMORY.
 */
KV_CHECK Status resp_may_subscribe(SubscriptionKind kind, Slice name, bool as_sentinel);
/*
 * Add a subscription at the end of its table, unless it is there. from: as in Subscription; if it is not 0, REQUIRES
 * resp_feed_open(). Call resp_subscriptions_settle() afterwards, also after a failure.
 */
KV_CHECK Status resp_subscribe(RespClient *k, SubscriptionKind kind, Slice name, uint64_t from);
/* The same call follows this. Nothing happens if there is no such subscription. `name` may lie in the table. */
KV_CHECK Status resp_unsubscribe(RespClient *k, SubscriptionKind kind, Slice name);
void resp_subscriptions_settle(RespClient *k);
/* The answer to a command that subscribes or unsubscribes. name NULL: there was none. */
KV_CHECK Status resp_confirm(RespClient *k, const char *command, const Slice *name, size_t count);

/* For resp_feed.c. It frees all subscriptions, and leaves the watch to its caller. */
void resp_unsubscribe_all(RespClient *k);
/* Add the ranges of all subscriptions to a new watch. */
KV_CHECK Status resp_subscriptions_watch(RespClient *k);
/* Append the messages that an event gives. */
KV_CHECK Status resp_subscriptions_event(RespClient *k, const Event *e);
/* The same for the events that have come from other shards. */
KV_CHECK Status resp_subscriptions_put_remote(RespClient *k);
/* Append what does not come from the log, and keep the leader informed. It may end subscriptions. */
KV_CHECK Status resp_subscriptions_put_due(RespClient *k);

#endif
