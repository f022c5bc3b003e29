/*
 * copies.c - bounds the disk space that this node spends on replicas that are catching up.
 *
 * While another member copies this node's tables, this node has to keep those tables and all later log. It releases
 * them before its disk would refuse the writes of clients (rule C13).
 *
 * It does so when the spare space is below MARGIN, and also below half of the most that it was during the copy. The
 * second condition lets a node join a cluster that is nearly full. A *hold* is the position from which a process keeps
 * the log. To release it, it is marked as *lent*, and then keeps at most wal_keep_max bytes.
 */
#include "storage/copies.h"

#include "common/elog.h"
#include "ipc/epoch.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "port/clock.h"

/* This is a bit in a process's hold on the log, like HOLD_LENT. */
#define HOLD_FOR_MEMBER 2
/* This space lasts for the writes and compactions until the released space is back. */
#define MARGIN (UINT64_C(4) << 30)
#define REFUSE_MS 5000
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
		if ((atomic_load(&kvs->hold[i]) & HOLD_FOR_MEMBER) != 0)
			return true;
	return atomic_load(&kvs->joiners_log) != 0;
}

void
copies_weaken_holds(void)
{
	for (int i = 0, high = procslot_high_water(); i < high; i++) {
		Lsn hold = atomic_load(&kvs->hold[i]);

		if ((hold & HOLD_FOR_MEMBER) != 0)
			atomic_compare_exchange_strong(&kvs->hold[i], &hold, (hold - HOLD_FOR_MEMBER) | HOLD_LENT);
	}
}

void
copies_check_space(uint64_t spare, uint64_t now_ms)
{
	static uint64_t most_spare, refuse_until_ms;

	if (spare > most_spare || now_ms < refuse_until_ms || !is_copied())
		most_spare = spare;
	if (spare < most_spare / 2 && spare < MARGIN) {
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
