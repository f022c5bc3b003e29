/*
 * ahead.h - reading and writing ahead of the commit, on a leader.
 *
 * If each read-modify-write of a busy key waited for the previous one to commit, the key would take one write per sync.
 * So a backend reads a *view*: a snapshot plus the *tail*, the log records that are inserted but not applied yet. It
 * computes its writes, and inserts them without conditions if no other operation on its keys was logged meanwhile. Many
 * writers of one key can thus share a sync.
 *
 * The tail may still be lost. So nothing that depends on it may reach a client before kvstore_await() has succeeded.
 * Rules X1 to X6 (doc/dev/rules.md).
 */
#ifndef STORAGE_AHEAD_H
#define STORAGE_AHEAD_H

#include "common/arena.h"
#include "storage/submit.h"

/* ahead_get() copies a value of at most this size from the tail even if the caller does not need it. */
#define AHEAD_SMALL_VALUE 1024

typedef enum AheadConflict {
	AHEAD_UNSURE,       /* none is known: write with conditions, which says why */
	AHEAD_CHANGED,      /* another write has changed a watched key since the view began */
	AHEAD_MAYBE_CHANGED /* an operation whose condition may fail has named one */
} AheadConflict;

/* One view of the data, and what was read through it. Free it with ahead_free(). */
typedef struct Ahead {
	Lsn at;               /* it shows the log below this position */
	bool sees_tail;       /* false: it shows the snapshot alone, whatever the tail has */
	RecordId needs;       /* what was read, and what was inserted, depends on the log up to here */
	uint64_t deadline_ms; /* the earliest deadline of the values that were read; 0: none */
	Buf watched;          /* the keys of ahead_watch() */
	Arena memory;         /* of operations that were copied from the tail */
	size_t copied;        /* their bytes */
	/* Why its record was not inserted, and the key's tag. */
	AheadConflict conflict;
	size_t conflict_tag;
} Ahead;

/*
 * REQUIRES a linearizable read of now, and wal_generation() as of before that read. If the tail cannot be read, the
 * view shows the snapshot alone.
 */
void ahead_begin(Ahead *a, const Snapshot *s, uint32_t generation);
/* From now on the view shows the snapshot alone. False: something was read from the tail already. */
bool ahead_fall_back(Ahead *a, const Snapshot *s);
/*
 * As kvstore_get(), or as kvstore_peek() without `with_value`. BUSY: only applying the tail will tell (rule X2). That
 * never happens to a view of the snapshot alone.
 */
KV_CHECK Status ahead_get(Ahead *a, Snapshot *s, Slice key, bool with_value, Entry *out);
/* ahead_get() does this for each entry: ahead_validate() is to check that it has not expired (rule X5). */
static inline void
ahead_rely_on(Ahead *a, const Entry *e)
{
	if (e->expire_ms != 0 && (a->deadline_ms == 0 || e->expire_ms < a->deadline_ms))
		a->deadline_ms = e->expire_ms;
}
/* Would ahead_get() probably say BUSY? A hint. */
bool ahead_is_opaque(const Ahead *a, const Snapshot *s, Slice key);
/* May the view have an operation on this key that the snapshot lacks? */
bool ahead_names(const Ahead *a, const Snapshot *s, Slice key);
/* Have ahead_validate() check this key. `tag` is the caller's name for it. OUT_OF_MEMORY. */
KV_CHECK Status ahead_watch(Ahead *a, Slice key, size_t tag);

/*
 * For kvstore_submit(): is all that is watched still as it was read? It checks the log from *at on. The record may go
 * to the new *at (0: anywhere), with the time *stamp. CONDITION_FAILED.
 */
KV_CHECK Status ahead_validate(Ahead *a, Lsn *at, uint64_t *stamp);
void ahead_free(Ahead *a);
/* For the metrics: so many operations were left out of the log because they would have failed. */
void ahead_count_failures(uint64_t n);

#endif
