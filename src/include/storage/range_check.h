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
#include "storage/kvstore.h"

/* Internal keys: [first, last). */
typedef struct CheckedRange {
	Slice first, last;
} CheckedRange;

typedef enum RangeConflict {
	CONFLICT_NONE,
	CONFLICT_WRITE, /* an operation names a key of the ranges; it may be one whose condition fails */
	CONFLICT_OTHER  /* a key has expired, a range has moved, or other records came first too often */
} RangeConflict;

typedef struct RangeCheck {
	ARRAY_OF(CheckedRange) ranges;
	bool sorted;  /* they are in order, and do not touch each other */
	Arena memory; /* of their keys */
	size_t bytes;
	Lsn checked;          /* the log below this position has no conflict */
	uint64_t time_ms;     /* the log time there is at most this */
	uint64_t deadline_ms; /* the earliest one of the keys that were live in the ranges; 0: none */
	RangeConflict conflict;
} RangeCheck;

/* REQUIRES a read of what is applied now. */
static inline void
range_check_begin(RangeCheck *c, const Snapshot *s)
{
	*c = (RangeCheck){ .checked = s->at, .time_ms = s->log_time };
}

static inline bool
range_check_is_empty(const RangeCheck *c)
{
	return c->ranges.buf.len == 0;
}

/* An entry of the ranges was read as live. */
static inline void
range_check_deadline(RangeCheck *c, const Entry *e)
{
	if (e->expire_ms != 0 && (c->deadline_ms == 0 || e->expire_ms < c->deadline_ms))
		c->deadline_ms = e->expire_ms;
}

/* Check [first, last), or with `with_last` also `last` itself. The keys are copied. BATCH_TOO_LARGE, OUT_OF_MEMORY. */
KV_CHECK Status range_check_add(RangeCheck *c, Slice first, Slice last, bool with_last);
/*
 * Where keys are hashed, a range of names has a part in each slot. It is written as a range of a slot that does not
 * exist, so that it has no keys with other names. This gives the names of a range of one slot, or else all names.
 * Other keys than hashed ones stay as they are. The result lives until the next call.
 */
#define RANGE_NAMES_SLOT "\xff\xff"
CheckedRange range_names(Slice first, Slice last);
/* Does a range have `key`, or, if `end` is not empty, a key of [key, end)? */
bool range_check_has(RangeCheck *c, Slice key, Slice end);
/* Does this write name a key of the ranges, or is it a step of a move that can change what is served? */
struct Op;
bool range_check_meets(RangeCheck *c, const struct Op *op);
/* The ranges in order, joined where they touch. They live until the next range_check_add(). */
const CheckedRange *range_check_ranges(RangeCheck *c, size_t *n);
/*
 * REQUIRES no read, and no kvstore_hold(). Check what has been applied since the snapshot, also if it has left the
 * ring. `generation` is the gate's. CONDITION_FAILED: `conflict` says why. Failures of reading.
 */
KV_CHECK Status range_check_applied(RangeCheck *c, uint32_t generation);
/* For kvstore_submit(): check the rest of the log. The record may go to *at, with the time *stamp. Fails as above. */
KV_CHECK Status range_check_validate(RangeCheck *c, uint32_t generation, Lsn *at, uint64_t *stamp);
/* Note the conflict. Returns CONDITION_FAILED. */
Status range_check_conflict(RangeCheck *c, RangeConflict kind);
void range_check_free(RangeCheck *c);

#endif
