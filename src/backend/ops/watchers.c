/*
 * watchers.c - the rows of watchers in shared memory.
 *
 * Run by backends. A row is written without a lock. A reader keeps its copy only if `changes` was odd and the same
 * before and after.
 */
#include "backend/watchers.h"

#include <stdatomic.h>
#include <stdio.h>

#include "ipc/procslot.h"
#include "port/net.h"
#include "storage/shard_head.h"

/* Writer of all fields: the slot's backend. */
typedef struct Row {
	_Alignas(64) _Atomic uint64_t changes; /* odd: `watcher` is complete; even: there is none */
	_Atomic uint64_t cursor;
	Watcher watcher;
} Row;

static Row *rows;

size_t
watchers_shmem_size(int slots)
{
	return (size_t) slots * sizeof(Row);
}

void
watchers_shmem_init(void *mem, int slots)
{
	rows = mem;
	memset(mem, 0, watchers_shmem_size(slots));
}

void
watchers_leave(void)
{
	Row *row = &rows[my_slot_no];

	if (atomic_load_explicit(&row->changes, memory_order_relaxed) % 2 != 0)
		atomic_fetch_add(&row->changes, 1);
}

void
watchers_enter(const Client *c, uint32_t ranges, const FeedRange *one)
{
	Row *row = &rows[my_slot_no];
	Watcher *w = &row->watcher;

	watchers_leave();
	*w = (Watcher){ .ranges = ranges, .channels = one->space > KEYSPACE_LAST, .single = one->single };
	net_peer_name(c->conn.fd, w->address, sizeof w->address);
	snprintf(w->user, sizeof w->user, "%s", identity()->user);
	w->protocol = c->protocol->setting;
	w->first_len = (uint8_t) (one->start.len < WATCHER_KEY_MAX ? one->start.len : WATCHER_KEY_MAX);
	if (w->first_len > 0)
		memcpy(w->first, one->start.data, w->first_len);
	atomic_fetch_add(&row->changes, 1);
}

void
watchers_progress(uint64_t cursor)
{
	atomic_store_explicit(&rows[my_slot_no].cursor, cursor, memory_order_relaxed);
}

static bool
has_watcher(int slot, uint64_t changes)
{
	return changes % 2 != 0 && procslot_duty(slot) == DUTY_SERVING;
}

/* A watcher that sleeps reads no log, so its cursor says nothing. One whose client does not read never sleeps. */
static uint64_t
lag_of(int slot)
{
	uint64_t cursor = atomic_load_explicit(&rows[slot].cursor, memory_order_relaxed);
	Lsn reached = shard_position(cursor), applied = kvstore_applied();
	bool sleeps = atomic_load_explicit(&procslot_get(slot)->sleeping, memory_order_relaxed) != 0;

	return sleeps || reached >= applied ? 0 : applied - reached;
}

bool
watchers_read(int slot, Watcher *out, uint64_t *lag_bytes)
{
	uint64_t changes = atomic_load(&rows[slot].changes);

	if (!has_watcher(slot, changes))
		return false;
	*out = rows[slot].watcher;
	*lag_bytes = lag_of(slot);
	atomic_thread_fence(memory_order_acquire);
	return atomic_load(&rows[slot].changes) == changes;
}

uint64_t
watchers_count(void)
{
	uint64_t n = 0;

	for (int slot = 0, slots = procslot_high_water(); slot < slots; slot++)
		n += has_watcher(slot, atomic_load(&rows[slot].changes));
	return n;
}
