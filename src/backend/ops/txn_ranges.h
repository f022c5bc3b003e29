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

/* What the runs of one request have in common. Begin with zeros and the deadline. */
typedef struct RangeRuns {
	uint64_t deadline_ns;   /* of the request, by clock_mono_ns() */
	uint64_t began_ns;      /* of the last run */
	uint64_t read_ns;       /* so long it took until its walks had ended */
	uint64_t lock_until_ns; /* it has the turn for ranges until then; 0: it has not taken it */
	RangeCheck
		*writes; /* for range_lock_acquire(); the caller sets it around the calls that may take a turn */
	int conflicts, locks;
	int in_vain;        /* costly runs with a conflict that no turn for their ranges prevents */
	bool time_advanced; /* the log time has passed the request's arrival */
	bool stops_all;     /* it needs a turn for all keys */
} RangeRuns;

/* REQUIRES a read of now. From here on op_scan() and op_count() note in `check` what they walk. */
void ranges_begin(Client *c, RangeRuns *runs, RangeCheck *check);
void ranges_end_walks(Client *c, RangeRuns *runs);
/* Has the last run taken so long that the next one should not be left to chance? */
bool ranges_are_costly(const RangeRuns *runs);
/* As op_write_one(), if the ranges are as they were. If not, check->conflict says why, and nothing was written. */
KV_CHECK Status ranges_write(Client *c, RangeCheck *check, WriteOutcome *out,
							 Status (*look)(void *arg, uint64_t version), void *arg);
/*
 * Prepare the next run: wait until it can see the writes under way. After repeated conflicts, or a costly one, also
 * take the turn for the ranges of `check`, so that further writes wait. REQUIRES no read, and no turn of a key.
 */
void ranges_after_conflict(RangeRuns *runs, RangeCheck *check);
/* The same with a turn in any case, before long work that a conflict would spoil. */
void ranges_before_long_work(RangeRuns *runs, RangeCheck *check);
/* Only wait for the writes under way. */
void ranges_await_tail(const RangeRuns *runs);
/* Now and then during that work: the turn goes on. */
void ranges_renew_lock(RangeRuns *runs);
/* Before another run. BUSY, TIMEOUT: the request has to give up. */
KV_CHECK Status ranges_may_repeat(const RangeRuns *runs);
/*
 * Do other writes wait for this request? Then a conflict comes from one that was already past the turn. Each writer has
 * only one of these, so such a run does not count towards giving up.
 */
bool ranges_are_locked(const RangeRuns *runs);
void ranges_end(RangeRuns *runs);

#endif
