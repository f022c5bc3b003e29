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
 * Have the watch open, as the client's tracking needs it. Call it before ranges are added. REQUIRES no read. BUSY: the
 * cluster keeps no history yet. NOT_LEADER: this node is cut off, and `even_cut_off` is not set.
 */
KV_CHECK Status resp_feed_open(RespClient *k, bool even_cut_off);
/* resp_refuse() for a command that needs the feed. No other node can serve it for this client. */
KV_CHECK Status resp_feed_refuse(RespClient *k, Status st);
/* FeedRangeVisit for a RespClient. They do nothing while the watch is closed: it gets all ranges when it is opened. */
KV_CHECK Status resp_feed_add(void *client, const FeedRange *range);
KV_CHECK Status resp_feed_remove(void *client, const FeedRange *range);
/* Ranges have been given up without resp_feed_remove(): the watch is opened anew before it is used again. */
void resp_feed_outdate(RespClient *k);
/* The classes of notifications that the watch was opened for. REQUIRES resp_feed_open(). */
int64_t resp_feed_classes(const RespClient *k);
/* Subscriptions or tracking have changed: close what is not needed, and tell the backend how to wait. */
void resp_feed_settle(RespClient *k);
/* Have resp_feed_put_due() called as soon as the present requests are answered. */
static inline void
resp_feed_hurry(RespClient *k)
{
	k->client.due_ns = 1;
}

/* Protocol.put_due() */
KV_CHECK Status resp_feed_put_due(Client *c);
/*
 * Inside a command that is RESP_ALONE, and not in a transaction: wait up to a second until this position of the log is
 * applied, and append all that is due by then. A failure of the watch is reported after the command. It may park.
 */
KV_CHECK Status resp_feed_catch_up(RespClient *k, Lsn position);
/*
 * Between two requests of a client that tracks: the same wait, and then append the invalidations up to there. If that
 * fails, everything is invalidated. It may park.
 */
KV_CHECK Status resp_feed_put_invalidations(RespClient *k, Lsn position);
/* End all subscriptions and tracking, without an answer. */
void resp_feed_end(RespClient *k);

#endif
