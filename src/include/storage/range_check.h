/*
 * range_check.h - a record that enters the log only if nothing has changed in some ranges since a snapshot.
 *
 * A transaction that has scanned a range must not commit if another one has written there since (a phantom). Conditions
 * on the keys that it saw would miss a new key. So the leader checks the log since the snapshot, and inserts the record
 * exactly where that check ended. The check cannot wait until the record is applied: replicas differ in which
 * tombstones they still have (rule A4), and a scan there would stall all writers. See rules X7 and X8
 * (doc/dev/rules.md).
 *
 *     range_check_begin(&check, &snapshot);
 *     ... walk; range_check_add() for each range, range_check_deadline() for each entry; end the read ...
 *     range_check_applied(&check, generation);
 *     kvstore_submit() with Submission.ranges
 *     range_check_free(&check);
 */
#ifndef STORAGE_RANGE_CHECK_H
#define STORAGE_RANGE_CHECK_H

#include "common/arena.h"
#include "common/kv_assert.h"
#include "storage/kvstore.h"

/* The range [first, last) of internal keys. */
typedef struct CheckedRange {
	Slice first, last;
} CheckedRange;

typedef enum RangeConflict {
	CONFLICT_NONE,
	/* An operation names a key in the ranges. Its condition may still fail. */
	CONFLICT_WRITE,
	/* A key has expired, a range has moved, or other records came first too often. */
	CONFLICT_OTHER
} RangeConflict;

typedef struct RangeCheck {
	ARRAY_OF(CheckedRange) ranges;
	/* True if the ranges are in order, and do not touch each other. */
	bool sorted;
	/* The memory of the ranges' keys. */
	Arena memory;
	size_t bytes;
	/* The log below this position has no conflict. */
	Lsn checked;
	/* An upper bound of the log time at `checked`. */
	uint64_t time_ms;
	/* The earliest deadline of the keys that were live in the ranges, or 0 if none has a deadline. */
	uint64_t deadline_ms;
	RangeConflict conflict;
} RangeCheck;

/* Begins a check for changes since the snapshot `s`. REQUIRES a read of what is applied now. */
static inline void
range_check_begin(RangeCheck *c, const Snapshot *s)
{
	KV_DEBUG_ASSERT(kvstore_is_reading());
	*c = (RangeCheck) { .checked = s->at, .time_ms = s->log_time };
}

static inline bool
range_check_is_empty(const RangeCheck *c)
{
	return c->ranges.buf.len == 0;
}

/* Records the deadline of an entry that was read as live in the ranges, so that its expiry counts as a conflict. */
static inline void
range_check_deadline(RangeCheck *c, const Entry *e)
{
	if (e->expire_ms != 0 && (c->deadline_ms == 0 || e->expire_ms < c->deadline_ms))
		c->deadline_ms = e->expire_ms;
}

/*
 * Adds the range [first, last) to the check, and with `with_last` also the key `last`. The keys are copied. Returns
 * BATCH_TOO_LARGE if the ranges take too much memory, or OUT_OF_MEMORY.
 */
KV_CHECK Status range_check_add(RangeCheck *c, Slice first, Slice last, bool with_last);
/*
 * Where keys are hashed, a range of client keys has a part in each hash slot. Such a range is written with this slot,
 * which does not exist, so that it contains no other keys. range_names() converts a range within one slot to that form,
 * and any wider range to the range of all client keys. Keys that are not hashed stay as they are. The result is valid
 * until the next call.
 */
#define RANGE_NAMES_SLOT "\xff\xff"
CheckedRange range_names(Slice first, Slice last);
/* Returns true if a checked range contains `key`, or, if `end` is not empty, any key of [key, end). */
bool range_check_has(RangeCheck *c, Slice key, Slice end);
/*
 * range_check_meets() returns true if an operation names a key in the checked ranges, or is a step of a move that can
 * change which keys are served.
 */
struct Op;
bool range_check_meets(RangeCheck *c, const struct Op *op);
/* Returns the ranges in order, merged where they touch. They are valid until the next range_check_add(). */
const CheckedRange *range_check_ranges(RangeCheck *c, size_t *n);
/*
 * Checks what has been applied since the snapshot, even if it has left the log's ring. `generation` is from
 * wal_generation(). Returns CONDITION_FAILED on a conflict, and c->conflict says why. Reading may fail, too. REQUIRES
 * that no read is open, and no kvstore_hold().
 */
KV_CHECK Status range_check_applied(RangeCheck *c, uint32_t generation);
/*
 * Checks the rest of the log, for kvstore_submit(). On success the record may be inserted at *at, with the log time
 * *log_time. Returns CONDITION_FAILED on a conflict, and NOT_LEADER if the generation has changed.
 */
KV_CHECK Status range_check_validate(RangeCheck *c, uint32_t generation, Lsn *at, uint64_t *log_time);
/* Stores the kind of conflict in `c`, and returns CONDITION_FAILED. */
Status range_check_conflict(RangeCheck *c, RangeConflict kind);
void range_check_free(RangeCheck *c);

#endif
