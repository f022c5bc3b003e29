/*
 * resp_deadlines.h - how a gateway asks for the deadlines of the keys that its clients cache. Pure.
 *
 * A gateway polls for the changes under a whole prefix (resp_scope.h). To report the expiries there, the leader would
 * have to scan all keys under that prefix. So the gateway names each key once, in the *question* of a KVD CHANGES, and
 * keeps its deadline. The question also has the next of those deadlines, and the leader answers when its log time gets
 * there. The leader keeps nothing of this, so a failover costs nothing.
 */
#ifndef BACKEND_RESP_DEADLINES_H
#define BACKEND_RESP_DEADLINES_H

#include "backend/events.h"

/* The keys whose deadlines one shard has yet to tell. All zero is empty. */
typedef struct DeadlineQueue {
	/* For each key: the u64 cursor of its stream when it was added, the u32 length of its name, and the name. */
	ByteQueue keys;
	/* The bytes of `keys` that the last question has covered. */
	size_t asked;
} DeadlineQueue;

typedef struct DeadlineQuestion {
	/* A cursor from before the keys were read. Keys that had expired by then are of no interest. */
	uint64_t since;
	/* Each name is a database's keyspace byte and a key. */
	SliceArray names;
} DeadlineQuestion;

/* Adds a key before it is read. Returns OUT_OF_MEMORY if too many wait. */
KV_CHECK Status deadline_queue_add(DeadlineQueue *q, Slice name, uint64_t cursor);
bool deadline_queue_has_keys(const DeadlineQueue *q);
/* Encodes a question for the first keys, and for the log time `due` unless that is 0. */
KV_CHECK Status deadline_queue_put_question(DeadlineQueue *q, uint64_t due, Buf *out);
/* Removes the keys of the last question. */
void deadline_queue_answered(DeadlineQueue *q);
void deadline_queue_free(DeadlineQueue *q);

/* Returns the log time that a question waits for, or 0. */
uint64_t deadline_question_due(Slice question);
/* Decodes a question, which may be empty. The caller frees out->names, also after BAD_REQUEST. */
KV_CHECK Status deadline_question_read(Slice question, DeadlineQuestion *out);

#endif
