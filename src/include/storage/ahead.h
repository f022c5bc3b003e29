/*
 * ahead.h - reading and writing ahead of the commit, on a leader.
 *
 * The tail of the log is what is inserted but not applied yet. A backend reads a snapshot together with the tail,
 * computes its writes, and inserts them without conditions if no operation has named its keys since. The next writer of
 * the key need not wait for a sync, so all writers of one key share it.
 *
 * The tail may still be lost. So nothing that depends on it may reach a client before ahead_wait() has succeeded.
 * Rules X1 to X6 (doc/rules.md).
 */
#ifndef STORAGE_AHEAD_H
#define STORAGE_AHEAD_H

#include "common/arena.h"
#include "storage/kvstore.h"

/* ahead_get() copies a value of at most this size from the tail even if the caller does not need it. */
#define AHEAD_SMALL_VALUE 1024

/* A position of the tail. It means nothing without generation and term (rule G3). */
typedef struct AheadMark {
	Lsn end; /* everything below has to be applied; 0: nothing has */
	uint64_t term;
	uint32_t generation;
} AheadMark;

/* One view of the data, and what was read through it. Free it with ahead_free(). */
typedef struct Ahead {
	Lsn at;               /* it shows the log below this position */
	bool sees_tail;       /* false: it shows the snapshot alone, whatever the tail has */
	AheadMark needs;      /* what was read, and what was inserted, depends on the log up to here */
	uint64_t deadline_ms; /* the earliest deadline of the values that were read; 0: none */
	Buf watched;          /* the keys of ahead_watch() */
	Arena memory;         /* of operations that were copied from the tail */
	size_t copied;        /* their bytes */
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
/* ahead_get() does this for each entry: ahead_insert() is to check that it has not expired (rule X5). */
static inline void
ahead_rely_on(Ahead *a, const Entry *e)
{
	if (e->expire_ms != 0 && (a->deadline_ms == 0 || e->expire_ms < a->deadline_ms))
		a->deadline_ms = e->expire_ms;
}
/* Would ahead_get() probably say BUSY? A hint. */
bool ahead_is_opaque(const Ahead *a, const Snapshot *s, Slice key);
/* Have ahead_insert() check this key. `tag` is the caller's name for it. OUT_OF_MEMORY. */
KV_CHECK Status ahead_watch(Ahead *a, Slice key, size_t tag);

typedef enum AheadVerdict {
	AHEAD_INSERTED,
	AHEAD_CHANGED,       /* another write has changed a watched key since the view began */
	AHEAD_MAYBE_CHANGED, /* an operation whose condition may fail has named one */
	AHEAD_UNSURE         /* it cannot be checked or inserted now: write with conditions, which says why */
} AheadVerdict;

typedef struct AheadResult {
	AheadVerdict verdict;
	size_t tag;  /* CHANGED, MAYBE_CHANGED: of the key */
	Lsn version; /* INSERTED: of the first operation. Ahead.needs is the record's end then */
} AheadResult;

/*
 * REQUIRES that the read has ended. Insert `count` operations as one record if all that is watched is as it was read.
 * It does not wait for the commit. wal_fence applies.
 */
AheadResult ahead_insert(Ahead *a, const Buf *body, uint32_t count);
void ahead_free(Ahead *a);
/* For the metrics: so many operations were left out of the log because they would have failed. */
void ahead_count_failures(uint64_t n);

/*
 * REQUIRES no read. Wait until the log up to the mark is applied; in a cluster at most until deadline_ns
 * (clock_mono_ns()). OUTCOME_UNKNOWN: it was cut off, or may still be.
 */
KV_CHECK Status ahead_wait(const AheadMark *m, uint64_t deadline_ns);

#endif
