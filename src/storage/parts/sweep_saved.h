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
	Lsn swept;    /* The log below has left no dead parts. 0: nothing is saved. */
	uint64_t due; /* No collection of then expires before this log time. */
} SweepSaved;

static inline Slice
sweep_saved_key(void)
{
	return slice_of(SWEEP_SAVED_KEY, sizeof SWEEP_SAVED_KEY - 1);
}

/* Outside of a read. A damaged key counts as absent. */
KV_CHECK Status sweep_saved_read(SweepSaved *out);
/* Appends one operation. */
KV_CHECK Status sweep_saved_encode(const SweepSaved *saved, Buf *body);

#endif
