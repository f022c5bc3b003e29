/*
 * usage.c - what the engine uses of memory and disk. Any backend; it reads shared memory only.
 *
 * INFO and the metrics report these numbers. Shared memory is reserved at its full size, so its size tells nothing:
 * this file sums the parts that are in use. File sizes come from the *superversion*, the current list of memtables and
 * tables, so no file is opened.
 */
#include "storage/usage.h"

#include "common/config.h"
#include "common/integer.h"
#include "history/history_internal.h"
#include "ipc/epoch.h"
#include "ipc/shheap.h"
#include "kvstore_internal.h"

static uint64_t
cache_bytes(void)
{
	CacheStats c;

	cache_stats(&c);
	return c.frames_total > 0 ? (uint64_t) config.block_cache_size / c.frames_total * c.frames_used : 0;
}

/*
 * Returns the bytes in use of the log's ring. It takes its memory as the log passes through it, and may release the
 * older part.
 */
static uint64_t
ring_bytes(void)
{
	Lsn floor = wal_ring_floor();
	WalStats log;

	wal_stats(&log);
	return min_u64(min_u64(log.bytes, wal_reserved() - floor), (uint64_t) config.wal_buffers);
}

static void
add_superversion(const Superversion *sv, StoreUsage *u)
{
	LsmValueStats values;

	u->memory += memtable_used(sv->active);
	for (int i = 0; i < sv->nfrozen; i++)
		u->memory += memtable_used(sv->frozen[i]);
	u->flushing = sv->nfrozen > 0;
	lsm_value_stats(sv->version, &values);
	u->disk += values.bytes;
	for (int level = 0; level < LSM_LEVELS; level++)
		u->disk += sv->version->bytes[level];
}

void
kvstore_usage(StoreUsage *out)
{
	Lsn floor = wal_files_floor(), end = wal_inserted();
	bool pinned = epoch_pinned();

	*out = (StoreUsage){ .memory = ring_bytes() + cache_bytes() + shheap_used(),
						 .disk = end > floor ? end - floor : 0,
						 .disk_free = space_published().free,
						 .disk_needed = space_published().needed,
						 .serves_etcd = history_serves_etcd(),
						 .backup_ms = atomic_load(&kvs->backup_ms),
						 .archived_ms = atomic_load(&kvs->archive_seen_ms) };
	if (!pinned)
		epoch_enter();
	add_superversion(atomic_load(&kvs->current), out);
	if (!pinned)
		epoch_leave();
	out->disk_limit = out->disk + (out->disk_free > out->disk_needed ? out->disk_free - out->disk_needed : 0);
}

SpaceWrites
kvstore_space_writes(uint8_t space)
{
	return (SpaceWrites){ .count = atomic_load(&kvs->space_writes[space].count),
						  .last = atomic_load(&kvs->space_writes[space].last),
						  .last_range = atomic_load(&kvs->space_writes[space].last_range) };
}
