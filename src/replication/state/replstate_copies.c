/*
 * replstate_copies.c - how many other members have the log up to a position, for those who wait for that.
 *
 * Redis' WAIT blocks until n replicas have a write, but only the consensus worker, which runs Raft, hears from them. It
 * publishes their log positions in shared memory in descending order, so element n - 1 is what n of them have. A waiter
 * sets the bit of its element, and is woken only when that element changes, not at each acknowledgement.
 *
 * No lost wake-up: a waiter sets its bit before it reads the element, and the worker stores the element before it reads
 * the bits. All of these accesses are sequentially consistent.
 */
#include "common/kv_assert.h"
#include "ipc/procslot.h"
#include "replstate_internal.h"

_Static_assert(MEMBERSHIP_NODES_MAX <= 32, "each place needs a bit");

int
replstate_copies(Lsn at)
{
	int n = 0;

	while (n < MEMBERSHIP_NODES_MAX && atomic_load(&repl_sh->copies[n]) >= at)
		n++;
	return n;
}

static void
set_bit(_Atomic uint32_t *bits, uint32_t bit)
{
	if ((atomic_load(bits) & bit) == 0)
		atomic_fetch_or(bits, bit);
}

bool
replstate_await_copies(Lsn at, int n)
{
	KV_ASSERT(n >= 1 && n <= MEMBERSHIP_NODES_MAX);
	set_bit(&repl_sh->reader[my_slot_no].copies_awaited, UINT32_C(1) << (n - 1));
	set_bit(&repl_sh->copies_awaited, UINT32_C(1) << (n - 1));
	return atomic_load(&repl_sh->copies[n - 1]) >= at;
}

void
replstate_publish_copies(const Lsn descending[MEMBERSHIP_NODES_MAX])
{
	uint32_t changed = 0;

	for (int i = 0; i < MEMBERSHIP_NODES_MAX; i++)
		if (atomic_load_explicit(&repl_sh->copies[i], memory_order_relaxed) != descending[i]) {
			atomic_store(&repl_sh->copies[i], descending[i]);
			changed |= UINT32_C(1) << i;
		}
	if (changed == 0 || (atomic_load(&repl_sh->copies_awaited) & changed) == 0)
		return;
	atomic_fetch_and(&repl_sh->copies_awaited, ~changed);
	for (int i = 0, high = procslot_high_water(); i < high; i++)
		if ((atomic_load(&repl_sh->reader[i].copies_awaited) & changed) != 0) {
			atomic_fetch_and(&repl_sh->reader[i].copies_awaited, ~changed);
			procslot_wake(i);
		}
}
