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
	/* No conflict is known. The caller should write with conditions instead, whose outcome tells the reason. */
	AHEAD_UNSURE,
	/* Another write has changed a watched key since the view began. */
	AHEAD_CHANGED,
	/* An operation whose condition may fail has named a watched key. */
	AHEAD_MAYBE_CHANGED
} AheadConflict;

/*
 * A transaction's view of the data, which includes logged writes that are not applied yet, and what was read through
 * it. Free it with ahead_free().
 */
typedef struct Ahead {
	/* The view shows the log below this position. */
	Lsn at;
	/* If this is false, the view shows the snapshot alone, and ignores the log that is not applied yet. */
	bool sees_tail;
	/* What was read and inserted depends on the log up to the end of this record. */
	RecordId needs;
	/* The earliest deadline of the values that were read, or 0 if none has a deadline. */
	uint64_t deadline_ms;
	/* The hashes and tags of the keys that were passed to ahead_watch(). */
	ARRAY_OF(struct Watched) watched;
	/* The memory of the operations that were copied from the log. */
	Arena memory;
	/* The number of bytes that were copied from the log. */
	size_t copied;
	/* Why the view's record was not inserted, and the tag that ahead_watch() got for the conflicting key. */
	AheadConflict conflict;
	size_t conflict_tag;
} Ahead;

/*
 * Begins a view of the snapshot plus the log that is not applied yet. If that log cannot be read, the view shows the
 * snapshot alone. REQUIRES a linearizable read of the present, and a wal_generation() from before that read.
 */
void ahead_begin(Ahead *a, const Snapshot *s, uint32_t generation);
/* Makes the view show the snapshot alone. Returns false if something was already read from the unapplied log. */
bool ahead_fall_back(Ahead *a, const Snapshot *s);
/*
 * Reads a key through the view, like kvstore_get(), or like kvstore_peek() without `with_value`. Returns BUSY if the
 * key's state is known only once the log is applied (rule X2). That never happens to a view of the snapshot alone.
 */
KV_CHECK Status ahead_get(Ahead *a, Snapshot *s, Slice key, bool with_value, Entry *out);
/* Makes ahead_validate() check that this entry has not expired (rule X5). ahead_get() calls this for each entry. */
static inline void
ahead_rely_on(Ahead *a, const Entry *e)
{
	if (e->expire_ms != 0 && (a->deadline_ms == 0 || e->expire_ms < a->deadline_ms))
		a->deadline_ms = e->expire_ms;
}
/* Returns true if ahead_get() would probably return BUSY for this key. This is only a hint. */
bool ahead_is_opaque(const Ahead *a, const Snapshot *s, Slice key);
/* Returns true if the view may have an operation on this key that the snapshot lacks. */
bool ahead_names(const Ahead *a, const Snapshot *s, Slice key);
/* Makes ahead_validate() check this key. `tag` is the caller's number for the key. May return OUT_OF_MEMORY. */
KV_CHECK Status ahead_watch(Ahead *a, Slice key, size_t tag);

/*
 * Checks the log from *at on for changes of the watched keys, for kvstore_submit(). On success the record may be
 * inserted at the new *at, or anywhere if that is 0, with the log time *log_time. Returns CONDITION_FAILED if something
 * that was read may have changed or expired.
 */
KV_CHECK Status ahead_validate(Ahead *a, Lsn *at, uint64_t *log_time);
void ahead_free(Ahead *a);
/* Counts `n` operations for the metrics that were left out of the log because they would have failed. */
void ahead_count_failures(uint64_t n);

#endif
