/*
 * txn_ranges.h - protects a write that depends on range scans (*walks*) against phantoms.
 *
 * Two clients could each find a prefix empty, and both insert. So the write enters the log only if nothing was
 * written into its ranges since its snapshot. After a conflict the caller tries again:
 *
 *     do {
 *         op_begin_read(), ranges_begin(), walks, ranges_end_walks(), op_end_read();
 *         op_write_begin() ... op_write_end(), ranges_write();
 *     } while (conflict && ranges_after_conflict());
 *     ranges_end();
 */
#ifndef BACKEND_TXN_RANGES_H
#define BACKEND_TXN_RANGES_H

#include "backend/ops.h"
#include "storage/range_check.h"

/* What the attempts of one request that reads ranges have in common. Initialize it with zeros and the deadline. */
typedef struct RangeRuns {
	/* The request's deadline, by clock_mono_ns(). */
	uint64_t deadline_ns;
	/* When the last attempt began. */
	uint64_t began_ns;
	/* How long the last attempt took until its scans had ended. */
	uint64_t read_ns;
	/* When the request's range lock expires, or 0 if it has none. */
	uint64_t lock_until_ns;
	/* The written keys, for range_lock_acquire(). The caller sets this around the calls that may take a range lock. */
	RangeCheck *writes;
	int conflicts, locks;
	/* Counts the slow attempts that met a conflict which no lock on their ranges can prevent. */
	int in_vain;
	/* Log time has been advanced past the request's arrival, so further attempts need not read the clock. */
	bool time_advanced;
	/* The request needs its range lock to block the writes of all keys. */
	bool stops_all;
} RangeRuns;

/* Makes op_scan() and op_count() record in `check` the ranges that they read. REQUIRES an open read of the present. */
void ranges_begin(Client *c, RangeRuns *runs, RangeCheck *check);
void ranges_end_walks(Client *c, RangeRuns *runs);
/* Did the last attempt read for so long that the next one should be protected by a range lock? */
bool ranges_are_costly(const RangeRuns *runs);
/*
 * Writes like op_write_one() if the ranges in `check` are unchanged. Otherwise nothing is written, and check->conflict
 * says why.
 */
KV_CHECK Status ranges_write(Client *c, RangeCheck *check, WriteOutcome *out,
							 Status (*look)(void *arg, uint64_t version), void *arg);
/*
 * Prepares the next attempt after a conflict, by waiting until the writes in the log are applied. After repeated
 * conflicts, or a costly one, it also takes a range lock for `check`, so that further writes wait, unless the request
 * has taken too many. REQUIRES that no read is open and no key's contention lock is held.
 */
void ranges_after_conflict(RangeRuns *runs, RangeCheck *check);
/*
 * Takes a range lock for `check`, unless the request has taken too many, and waits until the writes in the log are
 * applied. Call it before long work that a conflict would waste.
 */
void ranges_before_long_work(RangeRuns *runs, RangeCheck *check);
/* Waits until the writes that are now in the log are applied, at most until the request's deadline. */
void ranges_await_tail(const RangeRuns *runs);
/*
 * Extends the request's range lock, if it has one and its deadline has not passed. Call it regularly during long work.
 */
void ranges_renew_lock(RangeRuns *runs);
/* May the request make another attempt? Returns BUSY after too many futile ones, and TIMEOUT after its deadline. */
KV_CHECK Status ranges_may_repeat(const RangeRuns *runs);
/*
 * Does the request hold a range lock that has not expired? Then a conflict comes from a write that had already passed
 * the lock. Each writer has only one such write, so the attempt does not count towards giving up, except in a large
 * transaction.
 */
bool ranges_are_locked(const RangeRuns *runs);
void ranges_end(RangeRuns *runs);

#endif
