/*
 * replay_cost.c - flushes that keep the next start short (storage/replay_cost.h).
 *
 * A start replays the log that is not yet in tables, and repeats the lookups of its deletions and conditional writes.
 * If those could read more than 1 % of the tables' bytes, the memtable is flushed before a clean stop. Early flushes
 * cause compactions, so a running node makes them only if its tables are much larger than the block cache.
 */
#include "storage/replay_cost.h"

#include "common/config.h"
#include "common/elog.h"
#include "common/process_local.h"
#include "ipc/epoch.h"
#include "ipc/scaled_bound.h"
#include "kvstore_internal.h"

/*
 * A cold lookup reads about LOOKUP_BYTES. Tables that total less than TABLE_BYTES_LEAST are read quickly in any case.
 */
#define LOOKUP_BYTES 8192
#define TABLE_BYTES_LEAST (UINT64_C(16) << 20)
/*
 * Each early flush causes compaction, so it needs at least EARLY_READS_LEAST lookups, and EARLY_FLUSH_MS since the last
 * one.
 */
#define EARLY_READS_LEAST scaled_bound(16384)
#define EARLY_FLUSH_MS scaled_bound(10000)
/* By default the block cache has 1/CACHE_PART of the memory. */
#define CACHE_PART 4
/* How long a stop waits for its flush. Docker kills a server after 10 seconds. */
#define LAST_FLUSH_MS 4000

typedef struct Cost {
	uint64_t table_bytes;
	bool is_high; /* True if replaying the active memtable's log is costly. */
	/* True if there are frozen memtables, whose lookups are no longer known. */
	bool flushing;
} Cost;

static Cost
cost_now(void)
{
	const Superversion *sv;
	Cost c;

	epoch_enter();
	sv = atomic_load_explicit(&kvs->current, memory_order_acquire);
	c.table_bytes = lsm_bytes(sv->version);
	c.flushing = sv->nfrozen > 0;
	epoch_leave();
	c.is_high = atomic_load(&kvs->replay_reads) * LOOKUP_BYTES > c.table_bytes / 100;
	return c.table_bytes >= TABLE_BYTES_LEAST && !kvstore_no_space() ? c : (Cost){ 0 };
}

void
replay_cost_check(uint64_t now_ms)
{
	static PROCESS_LOCAL uint64_t next_ms;
	Cost c;

	if (now_ms < next_ms)
		return;
	next_ms = now_ms + EARLY_FLUSH_MS;
	if (atomic_load(&kvs->replay_reads) < EARLY_READS_LEAST)
		return;
	c = cost_now();
	if (c.is_high && !c.flushing && c.table_bytes / CACHE_PART > (uint64_t) config.block_cache_size)
		atomic_store(&kvs->freeze_wanted, 1);
}

void
replay_cost_before_stop(void)
{
	Cost c = cost_now();

	if ((c.is_high || c.flushing) && kvstore_checkpoint(LAST_FLUSH_MS) != ST_OK)
		elog(LOG_LEVEL_LOG,
			 "the memtables were not flushed within %d ms, so the next start replays their log",
			 LAST_FLUSH_MS);
}
