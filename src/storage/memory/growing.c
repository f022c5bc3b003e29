/*
 * growing.c - reports how much of each large area of shared memory is in use (growing.h). Takes no lock, but
 * briefly keeps the list of tables from being freed (a *pin*).
 *
 * Shared memory is mapped at its full size, but a page takes memory only once it is touched. Touching all at the start
 * would waste memory, and a page fault at first use would delay a client. So pages are faulted in a little ahead of the
 * use that this file reports: for the log's buffer (the *ring*), the shared heap, the memtables and the block cache.
 *
 * A block cache whose size the operator has not set is also limited to a multiple of the data files' size. Otherwise
 * the blocks of deleted tables would fill all of it, even on a small node.
 */
#include "storage/growing.h"

#include "common/config_memory.h"
#include "common/integer.h"
#include "ipc/epoch.h"
#include "ipc/nodestate.h"
#include "ipc/shheap.h"
#include "kvstore_internal.h"
#include "storage/give_back.h"
#include "storage/wal.h"

enum { RING, HEAP, MEMTABLES, CACHE_INDEX, CACHE };

#define FIRST_WRITES_BYTES (2 * MB)
/* Readers can put this much into the block cache before the compaction worker checks again. */
#define CACHE_BURST_BYTES (128 * MB)
/*
 * A small server prepares for a burst of reads only once its readers have cached this much. The indexes that a dump
 * reads are less.
 */
#define CACHE_THRIFTY_BYTES (32 * MB)
/*
 * The blocks of deleted tables stay in the cache until it is full. So a cache of the default size counts as full at a
 * multiple of the files' size, and at no less than CACHE_FIRST_BYTES. Otherwise a small node would in time take its
 * whole share of the machine.
 */
#define CACHE_FIRST_BYTES (128 * MB)
#define CACHE_TIMES_FILES 2
#define CACHE_TIMES_COMPRESSED_FILES 8

static Slice
memtables(void)
{
	size_t each = (size_t) config.memtable_size;
	const uint8_t *from = (uint8_t *) kvs->mem[0].memory;

	return (Slice){ from, (size_t) ((uint8_t *) kvs->mem[kvs->nmem - 1].memory + each - from) };
}

uint64_t
growing_file_bytes(const Version *v)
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
	cache_allow(growing_file_bytes(v) *
				(config.compression != 0 ? CACHE_TIMES_COMPRESSED_FILES : CACHE_TIMES_FILES));
}

/*
 * Measures the use of the block cache. Unless the load is light, what readers could put there in a short burst counts
 * as used.
 */
static void
measure_cache(const Version *v, Load load, Growing *out)
{
	CacheStats cache;
	uint64_t used, files = growing_file_bytes(v);

	cache_stats(&cache);
	used = cache.frames_total > 0 ? cache_frames().len / cache.frames_total * cache.frames_used : 0;
	out->used = files < used ? used : min_u64(files, used + CACHE_BURST_BYTES);
	if (config.small_defaults && used < CACHE_THRIFTY_BYTES)
		out->used = used;
	if (!load.is_light)
		return;
	out->used = used;
	out->ahead = min_u64(load.cache_ahead, files + 1);
}

static void
measure_ring(Load load, Growing *out)
{
	Lsn floor = wal_ring_floor(), end = wal_reserved();
	size_t ring = out->memory.len;
	WalStats log;

	wal_stats(&log);
	out->used = min_u64(log.bytes, ring);
	if (load.is_light) {
		out->used = min_u64(out->used, end - floor);
		out->ahead = load.write_ahead;
	}
	out->first = (end + ring - out->used) % ring;
}

/*
 * Measures the use of the memtables' memory. Under a light load only the active memtable counts, and otherwise also
 * those before it. A memtable's index does not grow.
 */
static void
measure_memtables(const Memtable *active, Load load, Growing *out)
{
	size_t start = (size_t) ((const uint8_t *) active - out->memory.data);

	if (load.is_light) {
		out->first = start;
		out->used = memtable_used(active);
		out->ahead = min_u64(load.write_ahead, memtable_room(active) + 1);
	} else {
		out->used = start + memtable_used(active);
		out->ahead = out->used - memtable_used_empty((size_t) config.memtable_size) + FIRST_WRITES_BYTES;
	}
}

void
growing_parts(bool attached, Growing out[GROWING_PARTS])
{
	Load load = give_back_load();
	const Superversion *sv;

	out[RING] = (Growing){ .memory = wal_ring_memory() };
	out[HEAP] = (Growing){ .memory = { shheap_memory(), shheap_total() } };
	out[MEMTABLES] = (Growing){ .memory = memtables() };
	out[CACHE_INDEX] = (Growing){ 0 };
	out[CACHE_INDEX].memory = cache_index(&out[CACHE_INDEX].used);
	out[CACHE] = (Growing){ .memory = cache_frames() };
	if (!attached)
		return;
	/* The log's end is known only after the replay. */
	if (atomic_load(&nodestate()->replayed))
		measure_ring(load, &out[RING]);
	out[HEAP].used = shheap_used();
	epoch_enter();
	sv = atomic_load(&kvs->current);
	if (sv != NULL) {
		measure_memtables(sv->active, load, &out[MEMTABLES]);
		measure_cache(sv->version, load, &out[CACHE]);
	}
	epoch_leave();
}
