/*
 * give_back.c - decides which memory a node gives back (storage/give_back.h). Run by the compaction worker.
 *
 * All that is written or read passes through the log's buffer (the *ring*), the memtables or the block cache. So even a
 * node with 1 MB of data would in time occupy all their memory. A node with little data and a light load therefore
 * returns the unneeded pages to the operating system.
 *
 * It looks once in each period of 10 seconds. What was written and cached in the last period tells how much is kept
 * ready for the next one. For example, a node that writes 4 MB in a period keeps the newest 1.5 MB of the ring, and the
 * 6 MB after its end. The rest of the ring goes, with the free memtables and the unused end of the active one.
 *
 * Two things are given up only if they are nearly all waste, because readers would miss them: the active memtable, if
 * it has mostly old versions, and the block cache, if it has mostly blocks of files that are gone.
 */
#include "storage/give_back.h"

#include <stdlib.h>

#include "common/integer.h"
#include "ipc/epoch.h"
#include "ipc/logclock.h"
#include "ipc/lwlock.h"
#include "ipc/nodestate.h"
#include "kvstore_internal.h"
#include "port/clock.h"
#include "storage/growing.h"

#define PERIOD_MS 10000
/* A node releases no memory if it writes HEAVY_LOG bytes of log in a period, or if its files reach LARGE_FILES. */
#define HEAVY_LOG ((uint64_t) 32 * MB)
#define LARGE_FILES ((uint64_t) 512 * MB)
/* With this many requests in a second, nothing is released that a reader could use. */
#define MANY_REQUESTS 5000

#define AHEAD_LEAST ((uint64_t) 2 * MB)
/* Readers fill the cache much faster than writers fill the log. */
#define CACHE_AHEAD_TIMES 4
#define BEHIND_LEAST ((uint64_t) MB)
/* An eighth of a period's log stays in the ring, for watches and followers. */
#define BEHIND_PART 8

/*
 * An early flush writes at least FLUSH_LEAST, and 1/FLUSH_FILES_PART of the files' size, so that it causes few
 * compactions.
 */
#define FLUSH_LEAST ((uint64_t) 8 * MB)
#define FLUSH_FILES_PART 8
/* A memtable is flushed early if its newest versions take at most 1/LIVE_PART of it, and at most LIVE_MOST bytes. */
#define LIVE_PART 4
#define LIVE_MOST ((uint64_t) 8 * MB)
#define LIVE_ENTRY_OVERHEAD 40
/* Keys expire without a write, so an unchanged memtable is checked again after this many periods. */
#define LIVE_LOOKS 6

/*
 * The block cache is emptied if it has at least BLOCKS_LEAST blocks, of which at most 1/USEFUL_PART and at most
 * USEFUL_MOST are useful. The useful ones have to be read again.
 */
#define BLOCKS_LEAST (8 * MB / CACHE_BLOCK_MAX)
#define USEFUL_PART 3
#define USEFUL_MOST (32 * MB / CACHE_BLOCK_MAX)

/* Measures how much a counter rises in each period. */
typedef struct Meter {
	uint64_t at_look, last_period;
} Meter;

static struct {
	Load load;
	bool was_ever_busy;
	uint64_t look_ms; /* The time of the next check. */
	Meter log, cached;
	/* The freeze count and the size at which the active memtable was last found to be worth keeping. */
	uint64_t live_freezes, live_used;
	int live_looks; /* The number of checks since then. */
} my;

static uint64_t
period_ms(void)
{
	const char *for_test = getenv("KVD_TEST_RELEASE_MS");

	return for_test != NULL ? strtoull(for_test, NULL, 10) : PERIOD_MS;
}

/* Returns the counter's rise in the last period or in this one, whichever is more. So a new load counts at once. */
static uint64_t
meter_read(Meter *m, uint64_t count, bool ends_period)
{
	if (ends_period)
		*m = (Meter){ .at_look = count, .last_period = count - m->at_look };
	return max_u64(m->last_period, count - m->at_look);
}

Load
give_back_load(void)
{
	return my.load;
}

bool
give_back_was_ever_busy(void)
{
	return my.was_ever_busy;
}

static Slice
beyond(Slice memory, size_t bytes)
{
	bytes = (size_t) min_u64(bytes, memory.len);
	return slice_of(memory.data + bytes, memory.len - bytes);
}

/* ---- the ring */

static void
give_ring(const PageOwner *owner, uint64_t written)
{
	/* Only a leader sends its log from memory, to a member that returns. */
	Lsn absent = wal_generation_open(wal_generation()) ? space_claimed_log(CLAIM_ABSENT) : CLAIM_NO_LOG;
	Lsn keep = min_u64(space_claimed_log(CLAIM_FOLLOWER), absent);
	Lsn needed = min_u64(kvstore_applied(), keep);
	uint64_t behind = BEHIND_LEAST + written / BEHIND_PART;

	wal_ring_give_back(owner, needed > behind ? needed - behind : 0, my.load.write_ahead);
}

/* ---- memtables. Only this process lets one go, so it needs no pin to look into the active one. */

static const Memtable *
active_memtable(void)
{
	const Memtable *m;

	epoch_enter();
	m = atomic_load(&kvs->current)->active;
	epoch_leave();
	return m;
}

static Slice
active_unused(void)
{
	const Memtable *m = active_memtable();

	return beyond(slice_of(m, (size_t) config.memtable_size), memtable_used(m) + my.load.write_ahead);
}

static void
give_active_unused(const PageOwner *owner)
{
	if (!owner->has_taken(active_unused()) || !lwlock_try(LWLOCK_APPLY, 0))
		return;
	owner->give(active_unused());
	lwlock_release(LWLOCK_APPLY, 0);
	/* Others may have found the lock held (rule A2). */
	commit_wake();
	commit_poke_walwriter();
}

/*
 * Returns true if the memtable's live entries take at most `most` bytes. Without memory for an iterator, it returns
 * false.
 */
static bool
is_live_within(const Memtable *m, uint64_t most)
{
	Iter *it = memtable_iter(m);
	uint64_t live = 0, now_ms = max_u64(kvstore_applied_time(), logclock_now());
	Cover cover = { 0 };
	Slice key = { 0 };

	if (it == NULL)
		return false;
	for (iter_seek_first(it); it->valid && live <= most; iter_next(it)) {
		const Entry *e = &it->entry;

		if (!cover_holds(&cover, e->key)) {
			cover = COVER_ALL;
			memtable_cover(m, e->key, UINT64_MAX, &cover);
		}
		if (e->kind != ENTRY_DELETE && (e->expire_ms == 0 || e->expire_ms > now_ms) &&
			!slice_eq(e->key, key) && e->version > cover.version)
			live += e->key.len + e->value.len + LIVE_ENTRY_OVERHEAD;
		key = e->key;
	}
	iter_close(it);
	return live <= most;
}

static void
flush_if_waste(uint64_t written, uint64_t files)
{
	uint64_t freezes = atomic_load(&kvs->freezes);
	const Memtable *m = active_memtable();
	uint64_t used = memtable_used(m) - memtable_used_empty((size_t) config.memtable_size);

	if (used < max_u64(max_u64(FLUSH_LEAST, files / FLUSH_FILES_PART), 2 * written) || kvstore_no_space() ||
		(freezes == my.live_freezes && used == my.live_used && ++my.live_looks < LIVE_LOOKS))
		return;
	if (!is_live_within(m, min_u64(used / LIVE_PART, LIVE_MOST))) {
		my.live_freezes = freezes;
		my.live_used = used;
		my.live_looks = 0;
	} else if (freezes == atomic_load(&kvs->freezes)) {
		atomic_store(&kvs->freeze_wanted, 1);
		commit_poke_walwriter();
	}
}

/* ---- the block cache */

typedef struct Usefulness {
	const Version *version;
	bool scans_count;
} Usefulness;

static int
compare_number(const void *number, const void *other)
{
	uint64_t a = *(const uint64_t *) number, b = *(const uint64_t *) other;

	return (a > b) - (a < b);
}

static int
compare_value_file(const void *id, const void *values)
{
	return compare_number(id, &((const LiveValues *) values)->file->info.file_id);
}

/*
 * A CacheFilter that returns true if a cached block belongs to a file that still exists. Blocks of scans count only
 * with scans_count.
 */
static bool
is_useful(const void *arg, uint64_t file, CacheUse use)
{
	const Usefulness *u = arg;
	const Version *v = u->version;

	if (use == CACHE_SCAN && !u->scans_count)
		return false;
	return (v->nnumbers > 0 &&
			bsearch(&file, v->numbers, v->nnumbers, sizeof *v->numbers, compare_number) != NULL) ||
		   (v->nvalues > 0 &&
			bsearch(&file, v->values, v->nvalues, sizeof *v->values, compare_value_file) != NULL);
}

/*
 * Returns true if few blocks of the cache are useful. Blocks that a scan has left, such as the old versions that one
 * DBSIZE has stepped over, count as useful only while the cache is being read.
 */
static bool
is_cache_waste(const CacheStats *stats, bool is_read)
{
	uint64_t most = min_u64(stats->frames_used / USEFUL_PART, USEFUL_MOST);
	Usefulness u = { superversion_version(), .scans_count = is_read };

	return stats->frames_used >= BLOCKS_LEAST && cache_count(is_useful, &u, most + 1) <= most;
}

/*
 * Opens a closed block cache again, after releasing its pages. Returns false if readers may still see blocks that were
 * dropped.
 */
static bool
reopen_cache(const PageOwner *owner)
{
	Slice unused;

	if (!cache_is_closed())
		return true;
	if (!cache_unused(&unused))
		return false;
	if (owner != NULL)
		owner->give(beyond(unused, my.load.cache_ahead));
	cache_open();
	return true;
}

static void
give_cache(const PageOwner *owner, const CacheStats *stats, bool has_many_requests)
{
	static uint64_t reads_before;
	uint64_t reads = stats->hits + stats->inserts;
	bool is_read = has_many_requests || reads - reads_before >= BLOCKS_LEAST;

	reads_before = reads;
	if (cache_is_closed())
		return;
	if (is_cache_waste(stats, is_read))
		cache_close(true);
	else if (owner->has_taken(beyond(cache_frames(), cache_frames_reached() + my.load.cache_ahead)))
		cache_close(false);
}

/* ---- one step */

static bool
is_time_to_look(void)
{
	uint64_t now_ms = clock_mono_ms();
	bool is_first = my.look_ms == 0;

	if (now_ms < my.look_ms)
		return false;
	my.look_ms = now_ms + period_ms();
	return !is_first;
}

static void
measure_and_give(const PageOwner *owner, uint64_t requests)
{
	bool looks = is_time_to_look(), has_many_requests = requests >= MANY_REQUESTS;
	uint64_t written, cached, files = growing_file_bytes(superversion_version());
	CacheStats cache;
	WalStats log;

	wal_stats(&log);
	cache_stats(&cache);
	written = meter_read(&my.log, max_u64(log.bytes, my.log.at_look), looks);
	cached = meter_read(&my.cached, cache.inserts, looks) * CACHE_BLOCK_MAX;
	my.load = (Load){ .is_light = written < HEAVY_LOG && files < LARGE_FILES,
					  .write_ahead = (size_t) (AHEAD_LEAST + written),
					  .cache_ahead = (size_t) (AHEAD_LEAST + CACHE_AHEAD_TIMES * cached) };
	my.was_ever_busy = my.was_ever_busy || !my.load.is_light || has_many_requests;
	if (!looks || !my.load.is_light)
		return;
	give_ring(owner, written);
	superversion_give_back(owner);
	give_active_unused(owner);
	give_cache(owner, &cache, has_many_requests);
	if (!has_many_requests)
		flush_if_waste(written, files);
}

bool
give_back_step(const PageOwner *owner, uint64_t requests)
{
	if (owner == NULL || !config.release_memory) {
		my.load.is_light = false;
		my.was_ever_busy = true;
	} else if (atomic_load(&nodestate()->replayed))
		measure_and_give(owner, requests);
	return !reopen_cache(owner);
}
