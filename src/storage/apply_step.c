/*
 * apply_step.c - one hold of the APPLY lock: a piece of the committed log is applied, and a memtable frozen if due.
 *
 * To *apply* a log record is to put its writes into the memtable, the sorted data in memory, where readers see them.
 * Records must be applied in order, so one process at a time does it: whichever finds the lock free. A *frozen*
 * memtable takes no more writes, and is written to disk so that its log can be recycled. The *ring* is the buffer with
 * the newest log.
 *
 * Any process that waits for the log may run it. apply.c says what the records do.
 */
#include "common/kv_assert.h"
#include "ipc/epoch.h"
#include "ipc/lwlock.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"

/*
 * Freezes the active memtable if that was requested, or if the log is far ahead of the tables, because the log must not
 * grow without bound. REQUIRES APPLY.
 */
static void
freeze_if_wanted(void)
{
	Lsn applied = atomic_load_explicit(&kvs->applied, memory_order_relaxed);
	Superversion *sv = atomic_load_explicit(&kvs->current, memory_order_acquire);
	uint64_t ahead = applied - atomic_load_explicit(&kvs->flushed, memory_order_relaxed);
	bool far = sv->nfrozen == 0 && ahead > log_ahead_most();

	KV_DEBUG_ASSERT(lwlock_mine(LWLOCK_APPLY, 0));
	if (!far && atomic_load_explicit(&kvs->freeze_wanted, memory_order_relaxed) == 0)
		return;
	if (kvs->chain.stage == CHAIN_NONE && superversion_freeze() == ST_OK)
		atomic_store_explicit(&kvs->freeze_wanted, 0, memory_order_relaxed);
}

bool
apply_below_ring(void)
{
	return kvstore_taken() < wal_ring_floor();
}

/*
 * Applies committed records from the log's ring, about APPLY_PIECE bytes at most. Log that has left the ring is left to
 * the replay process, which reads the files. REQUIRES APPLY.
 */
static void
apply_from_ring(void)
{
	Lsn commit = wal_commit(), until;
	bool below = apply_below_ring();

	KV_DEBUG_ASSERT(lwlock_mine(LWLOCK_APPLY, 0));
	apply_begin();
	until = commit - apply_taken() > APPLY_PIECE ? apply_taken() + APPLY_PIECE : commit;
	if (below && apply_taken() < commit) {
		if (my_slot_no != PROC_REPLAY)
			procslot_wake(PROC_REPLAY);
	} else if (!apply_take_from_ring(until)) {
		atomic_store(&kvs->stalled, 1);
		atomic_fetch_add_explicit(&kvs->stalls, kvs->chain.stage == CHAIN_NONE, memory_order_relaxed);
		procslot_wake(PROC_COMPACTOR);
	} else if (atomic_load_explicit(&kvs->stalled, memory_order_relaxed)) {
		atomic_store(&kvs->stalled, 0);
	}
	apply_publish();
	wal_release_ring(apply_taken());
	freeze_if_wanted();
	atomic_store_explicit(&kvs->throttle.room_end,
						  apply_taken() + memtable_room(atomic_load(&kvs->current)->active),
						  memory_order_relaxed);
}

bool
apply_committed(bool *moved)
{
	/* Conditions may read tables: pin, unless this process is inside a read already. */
	bool pin = !epoch_pinned();
	Lsn before;

	*moved = false;
	if (!lwlock_try(LWLOCK_APPLY, 0))
		return false;
	before = kvstore_taken();
	if (pin)
		epoch_enter();
	apply_from_ring();
	if (pin)
		epoch_leave();
	*moved = kvstore_taken() != before;
	lwlock_release(LWLOCK_APPLY, 0);
	return true;
}
