/*
 * growing.c - how far the large parts of shared memory are used; see growing.h. Takes no lock, and pins for a moment.
 */
#include "storage/growing.h"

#include "common/config_memory.h"
#include "common/integer.h"
#include "ipc/epoch.h"
#include "ipc/nodestate.h"
#include "ipc/shheap.h"
#include "kvstore_internal.h"
#include "storage/wal.h"

enum { RING, HEAP, MEMTABLES, CACHE_INDEX, CACHE };

/* Readers can put so much into the cache before the compaction worker looks again. */
#define CACHE_BURST_BYTES (128 * MB)
/*
 * The blocks of deleted tables stay in the cache until it is full. So a cache that nobody has sized is full at so many
 * times the size of the files. Otherwise a small node would in time take its whole share of the machine.
 */
#define CACHE_FIRST_BYTES (128 * MB)
#define CACHE_TIMES_FILES 2
#define CACHE_TIMES_COMPRESSED_FILES 8

/* The index of the first memtable is always in use. */
static Slice
memtables(void)
{
	size_t each = (size_t) config.memtable_size;
	const uint8_t *from = (uint8_t *) kvs->mem[0].memory + memtable_used_empty(each);

	return (Slice){ from, (size_t) ((uint8_t *) kvs->mem[kvs->nmem - 1].memory + each - from) };
}

static uint64_t
file_bytes(const Version *v)
{
	LsmValueStats values;
	uint64_t bytes;

	lsm_value_stats(v, &values);
	bytes = values.live_bytes;
	for (int level = 0; level < LSM_LEVELS; level++)
		bytes += v->bytes[level];
	return bytes;
}

void
growing_cache_init(void)
{
	if (config_cache_follows_machine())
		cache_begin_with(CACHE_FIRST_BYTES);
}

void
growing_cache_follow(const Version *v)
{
	cache_allow(file_bytes(v) * (config.compression != 0 ? CACHE_TIMES_COMPRESSED_FILES : CACHE_TIMES_FILES));
}

/* What readers could put there in a moment counts as used. */
static size_t
cacheable(const Version *v)
{
	CacheStats cache;
	uint64_t used, files = file_bytes(v);

	cache_stats(&cache);
	used = cache.frames_total > 0 ? cache_frames().len / cache.frames_total * cache.frames_used : 0;
	return files < used ? used : min_u64(files, used + CACHE_BURST_BYTES);
}

void
growing_parts(bool attached, Growing out[GROWING_PARTS])
{
	const Superversion *sv;
	WalStats log;

	out[RING] = (Growing){ .memory = wal_ring_memory() };
	out[HEAP] = (Growing){ .memory = { shheap_memory(), shheap_total() } };
	out[MEMTABLES] = (Growing){ .memory = memtables() };
	out[CACHE_INDEX].first = 0;
	out[CACHE_INDEX].memory = cache_index(&out[CACHE_INDEX].used);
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
