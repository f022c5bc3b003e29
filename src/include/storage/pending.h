/*
 * pending.h - a write in two halves, for a backend that goes on serving while its records are on their way.
 *
 *   kvstore_insert_now(&w, &p);
 *   kvstore_leave(&p), or kvstore_help(&p);
 *   ... wait_sleep() for the position p.end ...
 *   kvstore_settled(&p, &st);
 */
#ifndef STORAGE_PENDING_H
#define STORAGE_PENDING_H

#include "storage/range_check.h"

typedef struct PendingWrite {
	uint32_t generation; /* as with kvstore_write() */
	Slice body;
	uint32_t count;
	bool deletes_only;
	bool urgent;       /* as with kvstore_write_urgent() */
	RangeCheck *check; /* as with kvstore_write_checked(); NULL: none */
} PendingWrite;

/* A record that is inserted. Its positions mean nothing without generation and term (rule G3). */
typedef struct Pending {
	Lsn start, end;
	uint64_t term;
	uint32_t generation;
} Pending;

/*
 * Insert one record without sleeping. BUSY: the ring is full, or this process is being slowed; try again in a few
 * milliseconds. Else it fails as kvstore_write() does before the insertion. REQUIRES no read.
 */
KV_CHECK Status kvstore_insert_now(const PendingWrite *w, Pending *out);
/* Have the WAL writer sync the log up to this record. */
void kvstore_leave(const Pending *p);
/*
 * Sync it in this process if that is likely to be quick, and wait a moment for the outcome. If it has not come, the
 * record is left to the WAL writer.
 */
void kvstore_help(const Pending *p);
/* How long the last sync of the log took, rounded down. */
uint32_t kvstore_sync_ms(void);
/* False: the record is still on its way. Else *outcome is OK (it is applied) or OUTCOME_UNKNOWN. */
bool kvstore_settled(const Pending *p, Status *outcome);

#endif
