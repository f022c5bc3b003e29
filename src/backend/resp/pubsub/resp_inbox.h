/*
 * resp_inbox.h - the events from a stream that wait for one client (resp_remote.h).
 *
 * One answer of a stream serves all subscribers of a login. So an inbox refers to the parts of that answer which its
 * client wants. It copies only small parts, which would otherwise keep a large answer in memory.
 */
#ifndef BACKEND_RESP_INBOX_H
#define BACKEND_RESP_INBOX_H

#include "backend/events.h"
#include "backend/shared_bytes.h"
#include "resp_scope.h"

/* All zero is an empty inbox. */
typedef struct Inbox {
	/* A queue of InboxPart. */
	ByteQueue parts;
	/* The bytes of the waiting events. */
	size_t bytes;
	/* The client's share of the memory that they take. */
	size_t memory;
	/* True if the inbox refers to an answer for which inbox_count_share() is still due. */
	bool has_uncounted;
} Inbox;

/* Adds whole events, which lie in `answer`. Fails only with OUT_OF_MEMORY. */
KV_CHECK Status inbox_add(Inbox *in, SharedBytes *answer, Slice events);
/*
 * Adds one of `sharers` shares of the answer to Inbox.memory, if the inbox refers to it. Call this once, after all
 * inbox_add() for that answer.
 */
void inbox_count_share(Inbox *in, const SharedBytes *answer, size_t sharers);
/*
 * Takes the first event, which lies in the bytes that are returned. The caller has to release these. Returns NULL if
 * the inbox is empty.
 */
SharedBytes *inbox_take(Inbox *in, Event *e);
void inbox_free(Inbox *in);

#endif
