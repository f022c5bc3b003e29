/*
 * resp_deliver.h - matches a message with a client's subscriptions, and appends it to the output for each match.
 *
 * A client chooses its patterns, and matching one message with them can take seconds. The other clients of a pool
 * backend or a gateway must not wait for that. So costly matching pauses when the client's time slice is over. That
 * message, and all after it, then wait in the client's *backlog*, which resp_feed.c works off in later time slices.
 */
#ifndef BACKEND_RESP_DELIVER_H
#define BACKEND_RESP_DELIVER_H

#include "backend/work.h"
#include "resp_client.h"
#include "syntax/resp_match.h"

/* How far one message has been delivered. All zero is its beginning. */
typedef struct DeliveryPosition {
	/* True once the subscription to the channel itself has been served. */
	bool has_begun;
	/* The index of the pattern that is being matched. */
	size_t pattern;
	RespMatchPosition match;
} DeliveryPosition;

typedef struct RespBacklog {
	/* The waiting messages begin at the offset `first`. Each is a header, followed by its channel and its text. */
	Buf messages;
	size_t first;
	/* How those messages count for user_memory. */
	WorkQueued *memory;
	/* How far the first waiting message has been delivered. */
	DeliveryPosition position;
	/* The steps of matching that are left until the next look at the clock. */
	int64_t steps;
} RespBacklog;

/*
 * Delivers a message to the subscriptions to its channel and to matching patterns, now or through the backlog.
 * `revision` is that of the change, or 0 for a message of Sentinel, which never waits. REQUIRES k->subscriptions.
 */
KV_CHECK Status resp_deliver(RespClient *k, uint64_t revision, Slice channel, Slice text);
/* Like resp_deliver(), but for a shard channel, which no pattern matches. */
KV_CHECK Status resp_deliver_to_shard_channel(RespClient *k, uint64_t revision, Slice channel, Slice text);
/* Returns the bytes of the client's backlog, which are 0 if no message waits. Only a pooled client can have one. */
size_t resp_backlog_bytes(const RespClient *k);
/*
 * Delivers waiting messages until the time slice is over or the output is full. They refer to patterns by their index,
 * so the backlog has to be empty before an older pattern is unsubscribed.
 */
KV_CHECK Status resp_backlog_deliver(RespClient *k);
/* Forgets the waiting messages, if there are any. */
void resp_backlog_drop(RespClient *k);

#endif
