/*
 * apply_prefetch.c - finds the keys that the next committed records will read, in the ring or in the log's files.
 *
 * Log records are applied one at a time, under the lock APPLY. An increment or a conditional write has to read its key,
 * so each uncached key would stall all later writes. Starting those reads ahead lets them overlap. This file also notes
 * for how long apply has been behind because of the disk (*cold*). The *ring* is the newest log, in memory.
 *
 * The holder of APPLY runs it. Committed log that is not applied yet is neither cut off nor recycled.
 */
#include "apply_prefetch.h"

#include "common/kv_assert.h"
#include "ipc/epoch.h"
#include "ipc/lwlock.h"
#include "ipc/procslot.h"
#include "kvstore_internal.h"
#include "port/clock.h"
#include "storage/prefetch.h"

/* Where few operations read keys, the search for them ends after this much log. */
#define LOG_AHEAD ((Lsn) 1 << 20)

static bool
add_record(Prefetch *p, const WalRecord *rec, Lsn from)
{
	return (rec->header.kind != WAL_WRITE || prefetch_add_ops(p, rec->body)) && rec->end - from < LOG_AHEAD;
}

static void
add_from_ring(Prefetch *p, Lsn from, Lsn until)
{
	WalRecord rec = { .end = from };
	Buf scratch = { 0 };

	while (rec.end < until && wal_ring_read(rec.end, &scratch, &rec) == ST_OK && add_record(p, &rec, from))
		;
	buf_free(&scratch);
}

static void
add_from_files(Prefetch *p, Lsn from, Lsn until)
{
	WalReader *reader;
	WalRecord rec;

	if (wal_reader_open(from, until, &reader) != ST_OK)
		return;
	while (wal_reader_next(reader, &rec) == ST_OK && add_record(p, &rec, from))
		;
	wal_reader_close(reader);
}

void
apply_prefetch(Slice ops, Lsn next)
{
	Lsn commit = wal_commit(), floor = wal_ring_floor();
	Prefetch p = { 0 };

	KV_DEBUG_ASSERT(epoch_pinned());
	KV_DEBUG_ASSERT(lwlock_mine(LWLOCK_APPLY, 0));
	if (atomic_load(&kvs->apply_cold_ms) == 0)
		atomic_store(&kvs->apply_cold_ms, clock_mono_ms());
	if (prefetch_add_ops(&p, ops) && next < commit) {
		if (next < floor)
			add_from_files(&p, next, commit < floor ? commit : floor);
		else
			add_from_ring(&p, next, commit);
	}
	kvstore_prefetch(&p, next);
}

void
apply_record_progress(void)
{
	KV_DEBUG_ASSERT(lwlock_mine(LWLOCK_APPLY, 0));
	if (atomic_load_explicit(&kvs->apply_cold_ms, memory_order_relaxed) == 0)
		return;
	if (kvstore_taken() >= wal_commit() || atomic_load(&kvs->stalled))
		atomic_store(&kvs->apply_cold_ms, 0);
	if (!wal_generation_open(wal_generation()))
		/* The consensus worker may be delaying an acknowledgement (rule C15). */
		procslot_wake(PROC_CONSENSUS);
}

uint64_t
kvstore_apply_cold_ms(void)
{
	uint64_t since = atomic_load(&kvs->apply_cold_ms);

	return since != 0 ? clock_mono_ms() - since : 0;
}
