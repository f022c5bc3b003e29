/*
 * txn_ranges.c - commits a write only if the ranges that it has scanned are unchanged, and resolves repeated conflicts.
 *
 * Conditions on single keys miss phantoms: two clients could each find a prefix empty, and both insert. So the log
 * since the snapshot is searched for writes into the ranges, and the record is inserted exactly where that search ends.
 * Backends of a leader run this, for transactions of the server (op_txn.c) and of clients (op_write_seen.c).
 *
 * After a conflict the transaction runs again. On a busy range it could fail each time, so it then takes a range lock,
 * which has a time limit and makes other writers of these ranges wait.
 */
#include "txn_ranges.h"

#include "common/kv_assert.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "contention_lock.h"
#include "storage/kvstore.h"

/* After this many conflicts, a request takes a range lock. */
#define CONFLICTS_FREE 2
/*
 * A request takes a range lock at most this often, because other writers pay for it. The locks of a large transaction
 * (txn_growth.c) are not limited so.
 */
#define LOCKS_MAX 2
/*
 * A range lock lasts CONTENTION_LOCK_MS plus twice the time of the last attempt, but at most this long, unless it is
 * renewed.
 */
#define LOCK_MS_MAX 10000
/* Long work keeps its range lock for this long after each step. */
#define KEEP_MS 3000
/*
 * An attempt blocks the writes of all keys for at most this long (rule P8). The wait for the log before that attempt
 * blocks them for up to CONTENTION_LOCK_MS more.
 */
#define STOPS_ALL_MS 50
/*
 * An attempt that reads for COSTLY_MS is costly: the request takes a range lock after its first conflict. It gives up
 * after IN_VAIN_MAX costly attempts whose conflicts no such lock prevents.
 */
#define COSTLY_MS 200
#define IN_VAIN_MAX 3

void
ranges_begin(Client *c, RangeRuns *runs, RangeCheck *check)
{
	KV_DEBUG_ASSERT(kvstore_is_reading());
	/* Where keys expire all the time, the clock would be ahead of log time in each attempt (rule X8). */
	if (runs->time_advanced)
		c->snapshot.now = c->snapshot.log_time;
	range_check_begin(check, &c->snapshot);
	c->walked = check;
	runs->began_ns = clock_mono_ns();
}

void
ranges_end_walks(Client *c, RangeRuns *runs)
{
	c->walked = NULL;
	runs->read_ns = clock_mono_ns() - runs->began_ns;
}

bool
ranges_are_costly(const RangeRuns *runs)
{
	return runs->read_ns >= COSTLY_MS * MS_NS;
}

Status
ranges_write(Client *c, RangeCheck *check, WriteOutcome *out, Status (*look)(void *arg, uint64_t version),
			 void *arg)
{
	Status st = range_check_applied(check, wal_generation());

	if (st != ST_OK) {
		write_run_reset(&c->run);
		*out = (WriteOutcome){ .status = st };
		return ST_OK;
	}
	c->run.check = check;
	return op_write_one(c, out, look, arg);
}

bool
ranges_are_locked(const RangeRuns *runs)
{
	return runs->lock_until_ns != 0 && clock_mono_ns() < runs->lock_until_ns;
}

static void
acquire_range_lock(RangeRuns *runs, RangeCheck *check)
{
	uint64_t now = clock_mono_ns(), lasts_ns = CONTENTION_LOCK_MS * MS_NS + 2 * (now - runs->began_ns);
	size_t n;
	const CheckedRange *ranges = range_check_ranges(check, &n);

	if (n == 0)
		return;
	if (runs->lock_until_ns > now + runs->read_ns) {
		range_lock_set_ranges(ranges, n, runs->writes);
		return;
	}
	ranges_end(runs);
	if (lasts_ns > LOCK_MS_MAX * MS_NS)
		lasts_ns = LOCK_MS_MAX * MS_NS;
	if (runs->locks++ < LOCKS_MAX)
		runs->lock_until_ns = range_lock_acquire(ranges, n, runs->writes, lasts_ns, runs->deadline_ns);
}

void
ranges_await_tail(const RangeRuns *runs)
{
	RecordId tail;

	tail.generation = wal_generation();
	tail.term = wal_term();
	tail.end = wal_inserted();
	if (wal_generation_open(tail.generation))
		(void) !kvstore_await(
			&tail, ACK_QUORUM,
			/* A failure can be ignored, because the next attempt meets it again and reports it. */
			runs->deadline_ns);
}

void
ranges_after_conflict(RangeRuns *runs, RangeCheck *check)
{
	bool stops_all;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	if (++runs->conflicts >= CONFLICTS_FREE || ranges_are_costly(runs))
		acquire_range_lock(runs, check);
	runs->in_vain += check->conflict == CONFLICT_OTHER && ranges_are_costly(runs);
	/* Any write advances the log time and takes the end of the log, so all of them have to wait. */
	runs->stops_all |= check->conflict == CONFLICT_OTHER && runs->lock_until_ns != 0;
	stops_all = runs->stops_all && ranges_are_locked(runs) && runs->read_ns < STOPS_ALL_MS * MS_NS;
	/* Other writes are blocked during the following wait, too, since they would wait for this sync anyway. */
	if (stops_all)
		range_lock_block_all_keys(clock_mono_ns() + CONTENTION_LOCK_MS * MS_NS);
	ranges_await_tail(runs);
	if (stops_all)
		range_lock_block_all_keys(clock_mono_ns() + STOPS_ALL_MS * MS_NS);
}

void
ranges_before_long_work(RangeRuns *runs, RangeCheck *check)
{
	ranges_renew_lock(runs);
	acquire_range_lock(runs, check);
	ranges_renew_lock(runs);
	ranges_await_tail(runs);
}

void
ranges_renew_lock(RangeRuns *runs)
{
	uint64_t now = clock_mono_ns();

	if (runs->lock_until_ns != 0 && now < runs->deadline_ns)
		runs->lock_until_ns = range_lock_extend(now + KEEP_MS * MS_NS + runs->read_ns);
}

Status
ranges_may_repeat(const RangeRuns *runs)
{
	if (runs->in_vain >= IN_VAIN_MAX)
		return status_fail(ST_BUSY,
						   "keys expire or move in the ranges that this slow transaction reads: nothing "
						   "was done, read fewer keys or do less in one transaction");
	if (clock_mono_ns() >= runs->deadline_ns)
		return status_fail(ST_TIMEOUT, "other clients changed what this transaction read until its time was "
									   "over: nothing was done, try again");
	return ST_OK;
}

void
ranges_end(RangeRuns *runs)
{
	if (runs->lock_until_ns != 0)
		range_lock_release();
	runs->lock_until_ns = 0;
}
