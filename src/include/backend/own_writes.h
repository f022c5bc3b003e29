/*
 * own_writes.h - remembers the newest log records that the current client has written, for Redis' NOLOOP.
 *
 * With CLIENT TRACKING, a client caches keys and is told when they change. With NOLOOP, it does not want to hear of its
 * own writes. Changes are read from the log, so their versions are compared with this list, which is kept if
 * Client.own.keeps_recent is set. Older records are forgotten, which only costs a needless invalidation.
 *
 * The *gate* is open while this node leads and accepts writes. If it has closed since, a remembered position may hold
 * another leader's record. A *borrowed* backend runs slow requests for a *pool backend*, which has the connection.
 */
#ifndef BACKEND_OWN_WRITES_H
#define BACKEND_OWN_WRITES_H

#include "storage/wal.h"

#define OWN_WRITES_MAX 64

typedef struct OwnWrites {
	uint32_t n;
	struct {
		/* The version of the record's first operation, as clients see it. */
		uint64_t version;
		uint32_t ops;
	} record[OWN_WRITES_MAX];
} OwnWrites;

/* Remembers that my_client has inserted a record at `position`, in this generation of the gate. */
void own_writes_remember(uint32_t generation, Lsn position, uint32_t ops);
/*
 * Lists my_client's recent records that are certain: they are applied, and the gate has not closed since their
 * insertion.
 */
void own_writes_list(OwnWrites *out);
bool own_writes_have(const OwnWrites *w, uint64_t version);

/*
 * A borrowed backend appends its client's remembered records to `out`, and forgets them. The pool backend then adds
 * them to its own client with own_writes_take_over().
 */
KV_CHECK Status own_writes_hand_over(Buf *out);
void own_writes_take_over(Slice encoded);

#endif
