/*
 * readers.c - tracks whether any process reads at this node, or waits for its apply. See readers.h. Any process; it
 * takes no lock.
 *
 * A follower without readers saves work by taking the log late, in batches. A reader that arrives just as the
 * follower decides on that must not be overlooked.
 *
 * A process that waits for the log to be applied first publishes that: in want[], or by a flag if it is the notifier,
 * which wakes the watchers of keys. Then it calls readers_announce(). The process that runs Raft (the consensus worker)
 * first stores READERS_LOOKING, then looks for waiters, and then exchanges the state. All of these are sequentially
 * consistent. So the worker finds the waiter, or its exchange fails, or the waiter finds READERS_ABSENT.
 */
#include "storage/readers.h"

#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "notify/wait_shared.h"

void
readers_announce(void)
{
	if (atomic_load(&kvs->readers) == READERS_SEEN ||
		atomic_exchange(&kvs->readers, READERS_SEEN) != READERS_ABSENT)
		return;
	procslot_wake(PROC_CONSENSUS);
}

ReadersState
readers_state(void)
{
	return (ReadersState) atomic_load(&kvs->readers);
}

void
readers_begin_looking(void)
{
	atomic_store(&kvs->readers, READERS_LOOKING);
}

static bool
has_waiter(void)
{
	for (int i = 0, high = procslot_high_water(); i < high; i++) {
		uint64_t want = atomic_load(&kvs->want[i]);

		if (want != 0 && !(want & WANT_LOCAL))
			return true;
	}
	return atomic_load(&wait_shared->follows) != 0;
}

void
readers_declare_absent(void)
{
	uint32_t expected = READERS_LOOKING;

	(void) atomic_compare_exchange_strong(&kvs->readers, &expected,
										  has_waiter() ? READERS_SEEN : READERS_ABSENT);
}
