/*
 * wal_give_back.c - gives back the pages of the ring that hold neither needed log nor the next records.
 *
 * The log's ring buffer would in time occupy all its memory, even on a quiet node. Pages that are returned to the
 * system read as zeros, so no process may still rely on them.
 *
 * The compaction worker runs this while others insert and read. It keeps the log from `floor` on, and room for new
 * records up to `from`. It returns the rest: the log positions [from, floor + size of the ring).
 *
 * Readers. The log below `floor` is applied and durable, so applying and flushing do not need it. Other readers copy,
 * and then check wal_ring_floor() (rule C3). That rises (given_below) before the pages go, so a copy of zeros is
 * discarded.
 *
 * Inserters. This process stores giving_from, and then loads the log's end. An inserter raises the log's end, and then
 * loads giving_from. All four are seq_cst. So this process sees a record that ends above `from`, and gives nothing; or
 * the inserter sees giving_from, and waits for RING_PAGES before it copies.
 */
#include "common/integer.h"
#include "common/page_owner.h"
#include "ipc/lwlock.h"
#include "ipc/stop_point.h"
#include "wal_internal.h"

/* Giving back less old log than this frees no large page. */
#define WORTH_BYTES (UINT64_C(2) << 20)

void
wal_ring_await_pages(void)
{
	lwlock_acquire(LWLOCK_RING_PAGES, 0);
	lwlock_release(LWLOCK_RING_PAGES, 0);
}

void
wal_ring_give_back(const PageOwner *owner, Lsn keep_from, uint64_t ahead)
{
	Lsn done = min_u64(atomic_load(&wal_sh->released), wal_durable()), old_floor = wal_ring_floor();
	Lsn floor = min_u64(keep_from, done), from = wal_reserved() + ahead;
	bool is_worth_it = floor >= old_floor + WORTH_BYTES;
	struct iovec part[2];
	int parts;

	/* The ring has nothing below its floor, even if a process needs that log. */
	floor = max_u64(floor, old_floor);
	if (from >= floor + wal_sh->ring_bytes || from < floor)
		return;
	parts = wal_ring_iov(from, floor + wal_sh->ring_bytes, part);
	for (int i = 0; i < parts; i++)
		is_worth_it = is_worth_it || owner->has_taken(slice_of(part[i].iov_base, part[i].iov_len));
	if (!is_worth_it || floor > done)
		return;
	lwlock_acquire(LWLOCK_RING_PAGES, 0);
	atomic_store(&wal_sh->giving_from, from);
	if (wal_reserved() <= from) {
		atomic_store(&wal_sh->given_below, floor);
		stop_point("give_ring");
		for (int i = 0; i < parts; i++)
			owner->give(slice_of(part[i].iov_base, part[i].iov_len));
	}
	atomic_store(&wal_sh->giving_from, 0);
	lwlock_release(LWLOCK_RING_PAGES, 0);
}
