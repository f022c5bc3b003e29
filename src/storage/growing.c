/*
 * growing.c - how far the large parts of shared memory are used; see growing.h. Takes no lock, and pins for a moment.
 */
#include "storage/growing.h"

#include "ipc/epoch.h"
#include "ipc/nodestate.h"
#include "ipc/shheap.h"
#include "kvstore_internal.h"
#include "storage/wal.h"

enum { RING, HEAP, MEMTABLES, CACHE };

/* The index of the first memtable is always in use. */
static Slice
memtables(void)
{
	size_t each = (size_t) config.memtable_size;
	const uint8_t *from = (uint8_t *) kvs->mem[0].memory + memtable_used_empty(each);

	return (Slice){ from, (size_t) ((uint8_t *) kvs->mem[kvs->nmem - 1].memory + each - from) };
}

/* Readers can fill the cache in a moment, so all that they could put there counts as used. */
static size_t
cacheable(const Version *v)
{
	LsmValueStats values;
	uint64_t bytes;
	CacheStats cache;

	lsm_value_stats(v, &values);
	bytes = values.live_bytes;
	for (int level = 0; level < LSM_LEVELS; level++)
		bytes += v->bytes[level];
	cache_stats(&cache);
	return bytes > cache.frames_used * CACHE_BLOCK_MAX ? bytes : cache.frames_used * CACHE_BLOCK_MAX;
}

void
growing_parts(bool attached, Growing out[GROWING_PARTS])
{
	const Superversion *sv;
	WalStats log;

	out[RING] = (Growing){ .memory = wal_ring_memory() };
	out[HEAP] = (Growing){ .memory = { shheap_memory(), shheap_total() } };
	out[MEMTABLES] = (Growing){ .memory = memtables() };
	out[CACHE] = (Growing){ .memory = cache_frames() };
	if (!attached)
		return;
	if (atomic_load(&nodestate()->replayed)) { /* the log's end is known */
		size_t ring = out[RING].memory.len;

		wal_stats(&log);
		out[RING].used = log.bytes < ring ? log.bytes : ring;
		out[RING].first = (wal_reserved() + ring - out[RING].used) % ring;
	}
	out[HEAP].used = shheap_used();
	epoch_enter();
	sv = atomic_load(&kvs->current);
	if (sv != NULL) {
		const uint8_t *end = (const uint8_t *) sv->active + memtable_used(sv->active);

		out[MEMTABLES].used =
			(size_t) (end - out[MEMTABLES].memory.data) + 1; /* an empty one is in use, too */
		out[CACHE].used = cacheable(sv->version);
	}
	epoch_leave();
}
