/*
 * sweep_saved.h - how far the sweeper has come, saved in a system key for the next leader (doc/dev/formats-ops.md).
 *
 * The sweeper deletes the elements of deleted collections in the background, and finds them by following the log. A
 * new leader resumes from here, instead of checking all collections.
 */
#ifndef STORAGE_SWEEP_SAVED_H
#define STORAGE_SWEEP_SAVED_H

#include "storage/wal.h"

#define SWEEP_SAVED_KEY "\0W"

typedef struct SweepSaved {
	/* All parts that the log below this position has orphaned are deleted. It is 0 if nothing is saved. */
	Lsn swept;
	/* No collection that existed at `swept` expires before this log time. */
	uint64_t due;
} SweepSaved;

static inline Slice
sweep_saved_key(void)
{
	return slice_of(SWEEP_SAVED_KEY, sizeof SWEEP_SAVED_KEY - 1);
}

/* Reads the sweeper's saved progress. A damaged key counts as absent. REQUIRES that no read is open. */
KV_CHECK Status sweep_saved_read(SweepSaved *out);
/* Appends the operation that saves the sweeper's progress. */
KV_CHECK Status sweep_saved_encode(const SweepSaved *saved, Buf *body);

#endif
