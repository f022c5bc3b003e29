/*
 * copies.c - bounds the disk space that this node spends on replicas that are catching up.
 *
 * While another member copies this node's tables, this node has to keep those tables and all later log. So each
 * write takes space that returns only after the copy (rule C13). A leader that has lost a quarter of its spare space
 * slows its writers to the rate at which the rest outlasts the copy.
 *
 * A follower cannot do that, and it does not help if the copy stalls or crawls, or if writers exceed the rate. The node
 * then releases the tables and the log before its disk would refuse the writes of clients. It does so when the spare
 * space is below MARGIN, and also below half of the most that it was during the copy. The second condition lets a node
 * join a cluster that is nearly full. A *hold* is the position from which a process keeps the log. To release it, it is
 * marked as *lent*, and then keeps at most wal_keep_max bytes, and none while space is tight.
 */
#include "storage/copies.h"

#include <math.h>

#include "common/elog.h"
#include "common/integer.h"
#include "ipc/epoch.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "port/clock.h"

/* This space lasts for the writes and compactions until the released space is back. */
#define MARGIN (UINT64_C(4) << 30)
#define REFUSE_MS 5000
/* Writers are slowed once 1/SLOW_PART of the spare space is lost. */
#define SLOW_PART 4
/* A copy's speed is that of the last one or two such spans, so it survives the restart that installs the tables. */
#define SPAN_MS 15000
/* That restart, and the time until a member reports that it is in step, add about so many seconds. */
#define LAST_STEPS_S 2
/* A leader may close its log to writes for a moment. It still counts as leading for so long. */
#define CLOSED_MS 2000
/* With the compactions that it causes, a byte of log takes at most about so many bytes of space. */
#define COST_MAX 16
/* Writers get only 1/CAUTION of the rate that would just use the space up, because the copy may slow down. */
#define CAUTION 2
/* What writers add beyond their rate is remembered for about so long. The space has to last for as much again. */
#define EXCESS_MS 4000
#define NEXT_ATTEMPT_MS                                                                                      \
	600000 /* A member whose copy was given up is expected to try again within this time. */

/* Only the compaction worker uses this. */
static CopyLinks links;

void
copies_record_links(CopyLinks now)
{
	links = now;
}

CopyLinks
copies_links(void)
{
	return links;
}

uint64_t
copies_most_kept(void)
{
	uint64_t most = atomic_load(&kvs->copies_most_kept);

	return most != 0 ? most : UINT64_MAX;
}

uint64_t
copies_uncollected_bytes(uint64_t from_id)
{
	const Superversion *now;
	uint64_t bytes;

	epoch_enter();
	now = atomic_load(&kvs->current);
	bytes = now != NULL ? lsm_collectable_bytes(now->version, from_id) : 0;
	epoch_leave();
	return bytes;
}

void
copies_keep_log(Lsn from)
{
	atomic_store(&kvs->joiners_log, from);
}

bool
copies_hold_log(Lsn from)
{
	return copies_are_refused() ? kvstore_lend_log(from) : kvstore_hold_log(from | HOLD_FOR_MEMBER);
}

bool
copies_are_refused(void)
{
	return atomic_load(&kvs->copies_refused) != 0;
}

bool
copies_need_room(void)
{
	static uint64_t until_ms;

	if (copies_are_refused())
		until_ms = clock_mono_ms() + NEXT_ATTEMPT_MS;
	return atomic_load(&kvs->absent_kept) != 0 || clock_mono_ms() < until_ms;
}

static bool
is_copied(void)
{
	for (int i = 0, high = procslot_high_water(); i < high; i++)
		if ((atomic_load(&kvs->hold[i]) & HOLD_GIVEN_UP) == HOLD_FOR_MEMBER)
			return true;
	return atomic_load(&kvs->joiners_log) != 0;
}

void
copies_weaken_holds(void)
{
	for (int i = 0, high = procslot_high_water(); i < high; i++) {
		Lsn hold = atomic_load(&kvs->hold[i]);

		if ((hold & HOLD_FOR_MEMBER) != 0)
			atomic_compare_exchange_strong(&kvs->hold[i], &hold, hold | HOLD_GIVEN_UP);
	}
}

void
copies_note_progress(uint64_t more, uint64_t missing)
{
	atomic_store(&kvs->to_copy, missing);
	atomic_fetch_add(&kvs->copied, more);
}

bool
copies_are_awaited(void)
{
	return atomic_load(&kvs->copies_awaited) != 0;
}

/* ---- WAL writer */

typedef struct Sample {
	uint64_t ms, copied;
} Sample;

static struct {
	/* The most spare space since the copy began, and the end of the log at that time. */
	uint64_t most_spare;
	Lsn written_then;
	/* The copy's speed is measured from the older sample on. The two are equal during the first SPAN_MS. */
	Sample older, newer;
	bool has_warned;
	uint64_t leads_until_ms;
	/* The bytes of log that writers have lately added beyond their rate, as of this time and this end of the log. */
	double excess;
	uint64_t excess_ms;
	Lsn excess_at;
	/* The most that compactions have borrowed during the copy, and until when that stays lent. */
	uint64_t loan, loan_until_ms;
} watch;

uint64_t
copies_prolong_loan(uint64_t lent, uint64_t now_ms)
{
	watch.loan = now_ms >= watch.loan_until_ms ? lent : max_u64(watch.loan, lent);
	return watch.loan;
}

/* Returns the seconds until the joining members will have the tables and the log so far. It is huge if they stall. */
static double
seconds_left(Sample now)
{
	Lsn from = atomic_load(&kvs->joiners_log), written = wal_written();
	uint64_t missing = atomic_load(&kvs->to_copy) + (from != 0 && written > from ? written - from : 0);
	uint64_t copied = now.copied - watch.older.copied;

	if (copied == 0)
		return watch.older.ms == watch.newer.ms ? SPAN_MS / 1e3 : HUGE_VAL;
	return (double) missing / (double) copied * (double) (now.ms - watch.older.ms) / 1e3;
}

/* Returns the bytes of log a second at which the spare space outlasts a copy that needs so many more seconds. */
static uint64_t
lasting_rate(uint64_t spare, double seconds)
{
	uint64_t lost = watch.most_spare - spare, written = wal_written();
	double cost = (double) lost / (double) (written - min_u64(watch.written_then, written) + 1), rate;

	cost = cost < LOG_TIMES ? LOG_TIMES : cost > COST_MAX ? COST_MAX : cost;
	rate = (double) spare / (CAUTION * cost * (seconds + LAST_STEPS_S));
	return (uint64_t) (rate > SPACE_RATE_MIN ? rate : SPACE_RATE_MIN);
}

static bool
is_leading(uint64_t now_ms)
{
	if (wal_generation_open(wal_generation()))
		watch.leads_until_ms = now_ms + CLOSED_MS;
	return now_ms < watch.leads_until_ms;
}

/* A write pauses only for a bounded time, so many writers or large values can exceed any rate. */
static void
measure_excess(uint64_t now_ms)
{
	double rate = (double) atomic_load(&kvs->throttle.copy_rate), ms = (double) (now_ms - watch.excess_ms);
	Lsn written = wal_written();

	watch.excess *= EXCESS_MS / (EXCESS_MS + ms);
	if (rate != 0)
		watch.excess += (double) (written - min_u64(watch.excess_at, written)) - rate * ms / 1e3;
	watch.excess = watch.excess > 0 ? watch.excess : 0;
	watch.excess_ms = now_ms;
	watch.excess_at = written;
}

/* Sets the writers' rate. Returns false if this node cannot make the space last in that way. */
static bool
slow_writers(uint64_t spare, uint64_t usable, Sample now)
{
	double seconds = seconds_left(now);
	bool is_young = watch.older.ms == watch.newer.ms;
	bool can_last = is_leading(now.ms) && (double) usable > LOG_TIMES * watch.excess &&
					(is_young || (double) usable > LOG_TIMES * SPACE_RATE_MIN * seconds);
	bool slows = can_last && spare <= watch.most_spare - watch.most_spare / SLOW_PART;

	if (slows && !watch.has_warned && atomic_load(&kvs->joiners_log) != 0) {
		elog(LOG_LEVEL_WARNING,
			 "%llu MB are left for writes, so this node slows fast writers until another node has copied its "
			 "data. Add disk space here to avoid that",
			 (unsigned long long) (spare >> 20));
		watch.has_warned = true;
	}
	atomic_store(&kvs->throttle.copy_rate, slows ? lasting_rate(spare, seconds) : 0);
	return can_last;
}

void
copies_check_space(uint64_t spare, uint64_t usable, uint64_t now_ms)
{
	static uint64_t refuse_until_ms;
	Sample now = { now_ms, atomic_load(&kvs->copied) };
	bool is_under_way = now_ms >= refuse_until_ms && is_copied(), can_last;

	if (!is_under_way || watch.newer.ms == 0) {
		watch.older = watch.newer = now;
		watch.has_warned = false;
	} else if (now_ms - watch.newer.ms >= SPAN_MS) {
		watch.older = watch.newer;
		watch.newer = now;
	}
	if (spare > watch.most_spare || !is_under_way) {
		watch.most_spare = spare;
		watch.written_then = wal_written();
	}
	measure_excess(now_ms);
	can_last = is_under_way && slow_writers(spare, usable, now);
	if (can_last)
		watch.loan_until_ms = now_ms + REFUSE_MS;
	else
		atomic_store(&kvs->throttle.copy_rate, 0);
	atomic_store(&kvs->copies_awaited, can_last);
	if (!can_last && spare < watch.most_spare / 2 && spare < MARGIN) {
		elog(LOG_LEVEL_WARNING,
			 "only %llu MB are left for writes, so this node releases the log and tables that it kept for "
			 "another "
			 "node's copy. Add disk space here, or write less until that node has joined",
			 (unsigned long long) (spare >> 20));
		refuse_until_ms = now_ms + REFUSE_MS;
	}
	atomic_store(&kvs->copies_refused, now_ms < refuse_until_ms);
	if (copies_are_refused())
		copies_weaken_holds();
}
