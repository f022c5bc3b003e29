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
#include "resp_deliver.h"
#include "resp_keyspace.h"
#include "cluster/resp_endpoints.h"
#include "resp_remote.h"

/* The channel on which RESP2 gets the invalidations of CLIENT TRACKING. */
#define RESP_INVALIDATE_CHANNEL "__redis__:invalidate"

typedef struct Subscription {
	/* The channel or pattern. It must come first, as the key of common/key_table.h. */
	Slice name;
	/* The subscription gets the changes from this cursor on. If it is 0, it gets nothing from the log. */
	uint64_t from;
	/* The handle of resp_channels_join(), or 0 if the subscription is not counted there. */
	uint32_t member;
	/* True if the subscription is in the counts that the pool backend sends to the leader (RespAnnounced.share). */
	bool tallied;
	/* True if the name is, or matches, a channel of Sentinel. */
	bool sentinel;
	/* True while events of other shards are delivered that are older than the subscription, and so are not for it. */
	bool is_new;
} Subscription;

struct RespSubscriptions {
	/* A table of Subscription for each kind. */
	KeyTable of[SUBSCRIPTION_KINDS];
	/* How many subscriptions get messages from the log, and how many get those of Sentinel. */
	size_t to_log, to_sentinel;
	/*
	 * The state of the cluster as it was last reported on Sentinel's channels, or NULL without such a subscription so
	 * far.
	 */
	RespEndpoints *reported;
	/* True if one of the subscriptions could get keyspace notifications. */
	bool hears_of_keys;
	/* The value of shard_number() when the shard channels were last checked. */
	uint64_t shard_table;
	/* Scratch space for the channel of a notification. */
	Buf channel;
	RespAnnounced announced;
	Remote remote;
	RespBacklog backlog;
	/* For the SUBSCRIBE that is under way: the index in its table at which its new subscriptions begin. */
	size_t first_new;
	/* For the UNSUBSCRIBE that is under way: its subscriptions still get the messages below this log position. */
	Lsn ends_at;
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

/*
 * Returns true for a subscriber that speaks RESP2. It cannot tell messages from answers, so it may send only a few
 * commands.
 */
static inline bool
resp_only_listens(const RespClient *k)
{
	return k->subscriptions != NULL && k->version == 2;
}

/* ---- resp_cmd_subscribe.c */
/* Returns true if a plain client subscribes or unsubscribes, in which case the shard of a channel does not matter. */
bool resp_listens_everywhere(const RespClient *k, const RespRequest *r);
/*
 * resp_listener_may() returns true if a subscriber that speaks RESP2 may send the request. resp_refuse_listener()
 * answers any other request.
 */
bool resp_listener_may(const RespRequest *r);
KV_CHECK Status resp_refuse_listener(RespClient *k, const RespRequest *r);

/* ---- resp_subscribe.c */
/*
 * Checks that the client may get what is published on this channel or pattern. With as_sentinel, it is enough that the
 * name matches a channel of Sentinel. Fails with DENIED, with KEY_TOO_LARGE for a name that is too long, or with
 * OUT_OF_MEMORY. REQUIRES a valid login.
 */
KV_CHECK Status resp_may_subscribe(SubscriptionKind kind, Slice name, bool as_sentinel);
/* Returns true if the client may read the channel of a message, or the key of any other event. */
bool resp_may_read_event(const Event *e);
/*
 * Adds a subscription at the end of its table, unless it exists. `from` becomes Subscription.from; if it is not 0, this
 * REQUIRES resp_feed_open(). Call resp_subscriptions_settle() afterwards, even after a failure.
 */
KV_CHECK Status resp_subscribe(RespClient *k, SubscriptionKind kind, Slice name, uint64_t from);
/* Ends a subscription, if it exists. `name` may point into the table. Call resp_subscriptions_settle() afterwards. */
KV_CHECK Status resp_unsubscribe(RespClient *k, SubscriptionKind kind, Slice name);
void resp_subscriptions_settle(RespClient *k);
/*
 * Appends the confirmation of a command that subscribes or unsubscribes. `name` is NULL if there was no subscription to
 * end.
 */
KV_CHECK Status resp_confirm(RespClient *k, const char *command, const Slice *name, size_t count);

/* Frees all subscriptions, for resp_feed.c. The caller takes care of the watch. */
void resp_unsubscribe_all(RespClient *k);
/* Add the ranges of all subscriptions to a new watch. */
KV_CHECK Status resp_subscriptions_watch(RespClient *k);
/* Append the messages that an event gives. */
KV_CHECK Status resp_subscriptions_event(RespClient *k, const Event *e);
/* Appends the messages for the events that have come from other shards. */
KV_CHECK Status resp_subscriptions_put_remote(RespClient *k);
/* Appends the first of those messages, as remote_deliver_some() does. */
KV_CHECK Status resp_subscriptions_put_some_remote(RespClient *k);
/*
 * Appends the messages that do not come from the log, and keeps the leader informed. It ends subscriptions to shard
 * channels that have moved away.
 */
KV_CHECK Status resp_subscriptions_put_due(RespClient *k);

#endif
