/*
 * resp_feed.h - what a Redis client gets without asking: messages, keyspace notifications and invalidations.
 *
 * Writes and published messages reach every node in the Raft log. So writers send nothing to subscribers. A
 * connection's *feed* has one reader of its own node's log, a *watch* (backend/watch.h), for the ranges of channels and
 * keys that its subscriptions and CLIENT TRACKING need. Events of other shards are fetched separately (resp_remote.h).
 *
 * The watch is read between answers, so a message never stands inside one, and an invalidation never overtakes the
 * value that it is about.
 */
#ifndef BACKEND_RESP_FEED_H
#define BACKEND_RESP_FEED_H

#include "resp_client.h"
#include "resp_keyspace.h"

/*
 * Opens the client's reader of the log, with the options that its subscriptions and tracking need. Call this before
 * ranges are added. Returns BUSY if the cluster keeps no history yet, and NOT_LEADER if this node is cut off and
 * even_cut_off is not set. REQUIRES that no read is open.
 */
KV_CHECK Status resp_feed_open(RespClient *k, bool even_cut_off);
/* Refuses a command such as SUBSCRIBE, which no other node can serve for this client, so it is not routed again. */
KV_CHECK Status resp_feed_refuse(RespClient *k, Status st);
/*
 * These add a range to the client's watch, or remove it. They are FeedRangeVisit functions for a RespClient. They do
 * nothing while the watch is closed, because it gets all ranges when it is opened.
 */
KV_CHECK Status resp_feed_add(void *client, const FeedRange *range);
KV_CHECK Status resp_feed_remove(void *client, const FeedRange *range);
/* Notes that ranges were given up without resp_feed_remove(), so that the watch is opened again before its next use. */
void resp_feed_outdate(RespClient *k);
/* Returns the classes of keyspace notifications that the client's watch was opened for. REQUIRES resp_feed_open(). */
int64_t resp_feed_classes(const RespClient *k);
/*
 * Call this after subscriptions or tracking have changed. It closes what is no longer needed, and tells the backend
 * whether the client waits for messages.
 */
void resp_feed_settle(RespClient *k);
/* Have resp_feed_put_due() called as soon as the present requests are answered. */
static inline void
resp_feed_hurry(RespClient *k)
{
	k->client.due_ns = 1;
}

/* Appends the messages, notifications and invalidations that are due for the client (Protocol.put_due()). */
KV_CHECK Status resp_feed_put_due(Client *c);
/*
 * Waits up to a second until the log is applied up to `position`, and appends all messages that are due by then. A
 * failure of the watch is reported after the command. The client may park. REQUIRES a command that is RESP_ALONE, and
 * no transaction.
 */
KV_CHECK Status resp_feed_catch_up(RespClient *k, Lsn position);
/*
 * Waits up to a second until the log is applied up to `position`, and appends the invalidations up to there. If that
 * fails, everything is invalidated. The client may park. Call this between two requests of a client that tracks.
 */
KV_CHECK Status resp_feed_put_invalidations(RespClient *k, Lsn position);
/* End all subscriptions and tracking, without an answer. */
void resp_feed_end(RespClient *k);

#endif
