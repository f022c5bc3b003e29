/*
 * wal_defer.c - flushes that leave their sync for later (rule L12). Any process that flushes runs this.
 *
 * Like Redis with appendfsync everysec, a single node may answer a write once its log is *flushed*, which here means
 * written to the kernel. A power cut must then lose at most a second. The *mark* is the file that tells recovery how
 * far the log is certainly on disk.
 *
 * Deferred flushes form a backlog, which ends at defer.end. Each write of the mark syncs the backlog first, so the mark
 * still names only what the disk has, and recovery need not know of this mode. The WAL writer writes the mark when the
 * backlog is 750 ms old. If the disk is so slow that it gets a second old, the next flush waits for the sync.
 *
 * All syncs of the backlog are under the lock WAL_SEGMENT. The kernel may report a failed write to only one of two
 * processes that sync at the same time; with the lock, that one stops the node before the other can succeed.
 */
#include "storage/wal_defer.h"

#include "common/elog.h"
#include "common/integer.h"
#include "common/kv_assert.h"
#include "ipc/latency.h"
#include "ipc/lwlock.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "wal_internal.h"

#define NS_PER_MS UINT64_C(1000000)
#define OVERDUE_NS (1000 * NS_PER_MS)
#define DUE_NS (750 * NS_PER_MS)      /* The rest of the second is for the sync itself. */
#define DUE_BYTES (UINT64_C(8) << 20) /* A sync of more bytes might not fit into that rest. */

static const _Atomic bool *wanted; /* This is NULL if this node never defers syncs. */

void
wal_defer_follow(const _Atomic bool *is_wanted)
{
	wanted = is_wanted;
}

bool
wal_defers(void)
{
	return wanted != NULL && atomic_load(wanted);
}

/* ---- the backlog */

bool
wal_has_backlog(void)
{
	return atomic_load(&wal_sh->defer.synced) < atomic_load(&wal_sh->defer.end);
}

static Lsn
backlog_start(void)
{
	return max_u64(atomic_load(&wal_sh->defer.start), atomic_load(&wal_sh->defer.synced));
}

/* Returns at least the time since the oldest unsynced flush. That flush came after the last sync had begun. */
static uint64_t
backlog_age_ns(void)
{
	uint64_t since = max_u64(atomic_load(&wal_sh->defer.start_ns), atomic_load(&wal_sh->defer.sync_began_ns));

	return clock_mono_ns() - since;
}

static bool
is_overdue(void)
{
	return wal_has_backlog() && backlog_age_ns() >= OVERDUE_NS;
}

bool
wal_defer_has_time(void)
{
	return wal_defers() && !is_overdue();
}

Lsn
wal_synced(void)
{
	/* Load the durable position first: a flush joins the backlog before it raises that position. */
	Lsn durable = wal_durable();

	return wal_has_backlog() ? min_u64(backlog_start(), durable) : durable;
}

/* ---- flushes */

bool
wal_defer_allows(Lsn from)
{
	return wal_defers() && from >= atomic_load(&wal_sh->defer.not_below);
}

void
wal_defer_flush(Lsn from, Lsn to)
{
	WalDefer *d = &wal_sh->defer;

	KV_ASSERT(lwlock_mine(LWLOCK_WAL_FLUSH, 0));
	if (is_overdue()) {
		atomic_fetch_add_explicit(&d->waits, 1, memory_order_relaxed);
		wal_sync_below(from);
	}
	if (!wal_has_backlog()) {
		atomic_store(&d->start_ns, clock_mono_ns());
		atomic_store(&d->start, from);
	}
	atomic_store(&d->end, to);
	atomic_fetch_add_explicit(&d->flushes, 1, memory_order_relaxed);
}

/* ---- syncs */

void
wal_sync_backlog(void)
{
	WalDefer *d = &wal_sh->defer;
	uint64_t began;
	Lsn from, to;

	if (!wal_has_backlog())
		return;
	KV_ASSERT(lwlock_mine(LWLOCK_WAL_SEGMENT, 0));
	began = clock_mono_ns();
	from = backlog_start();
	to = atomic_load(&d->end);
	if (wal_segment_sync(from, to) != ST_OK)
		elog_panic("cannot sync the log at position %llu: %s", (unsigned long long) from, status_detail());
	atomic_store(&d->sync_began_ns, began);
	atomic_store(&d->synced, to);
	atomic_fetch_add_explicit(&d->syncs, 1, memory_order_relaxed);
	latency_add(LATENCY_LOG_SYNC, clock_mono_ns() - began);
}

void
wal_sync_below(Lsn end)
{
	KV_DEBUG_ASSERT(!lwlock_mine(LWLOCK_WAL_SEGMENT, 0));
	if (!wal_has_backlog() || wal_synced() >= end)
		return;
	wal_mark_lock();
	/* Check again, because the last holder of the lock may have raised the mark already. */
	if (wal_synced() < end)
		wal_mark_raise();
	lwlock_release(LWLOCK_WAL_SEGMENT, 0);
}

void
wal_defer_settle(void)
{
	lwlock_acquire(LWLOCK_WAL_FLUSH, 0);
	lwlock_release(LWLOCK_WAL_FLUSH, 0);
	wal_sync_below(wal_durable());
}

void
wal_request_sync(Lsn end)
{
	Lsn before = atomic_load(&wal_sh->defer.requested);

	while (before < end)
		if (atomic_compare_exchange_weak(&wal_sh->defer.requested, &before, end)) {
			procslot_wake(PROC_WALWRITER);
			return;
		}
}

uint64_t
wal_backlog_due_in_ns(void)
{
	Lsn from = backlog_start();

	if (!wal_defers() || atomic_load(&wal_sh->defer.requested) > from ||
		atomic_load(&wal_sh->defer.end) >= from + DUE_BYTES)
		return 0;
	return DUE_NS - min_u64(backlog_age_ns(), DUE_NS);
}

uint32_t
wal_defer_nap(uint32_t most_ms)
{
	if (!wal_has_backlog())
		return most_ms;
	return (uint32_t) min_u64((wal_backlog_due_in_ns() + NS_PER_MS - 1) / NS_PER_MS, most_ms);
}
