/*
 * limit_disk.c - makes caches smaller than their limits when the disk has no room for them. The reaper, on a leader.
 *
 * A cache's keys may be evicted at any time, so they give way before a write is refused. But a disk is often tight
 * because of history, log or dead values, and those have to go first. No estimate tells what they take. So the reaper
 * waits for a fact: the compaction worker has freed all that was dead when the disk became tight, and it still is.
 *
 * Then each cache gets a *bound* of three quarters of its size, at which compaction can keep up. The bound rises again
 * with the free space. It is not stored, so a new leader finds its own.
 */
#include "common/elog.h"
#include "common/integer.h"
#include "ipc/procslot.h"
#include "limit_internal.h"
#include "port/clock.h"

/* The caches lose at least 1/CUT_PART of their size at a time. */
#define CUT_PART 4
/* Removed files free their space only when all processes have closed them, and the next check has to see that. */
#define SETTLE_MS 1000
/* A bound rises to this many eighths of its cache's size plus the room for writes. That is less than a cut leaves. */
#define RISE_EIGHTHS 5

static bool
is_cache(const Meter *m)
{
	return m->limit != NULL && m->limit->kind == LIMIT_CACHE;
}

/* Returns how many bytes all caches could evict at most. */
static uint64_t
evictable_bytes(void)
{
	uint64_t caches = atomic_load(&limit_shared->caches), sum = 0;

	for (int slot = 0; slot < SIZE_LIMITS_MAX; slot++) {
		LimitCounters *f = &limit_shared->counters[slot];

		if ((caches >> slot & 1) != 0 && !atomic_load(&f->stuck))
			sum += max_u64(limit_size_at_most(f, atomic_load(&f->admitted)), SIZE_LIMIT_LEAST) -
				   SIZE_LIMIT_LEAST;
	}
	return sum;
}

/* Returns how many bytes have to be freed before writes are taken again. */
static uint64_t
lacking_bytes(void)
{
	int64_t room = space_planned_room(ROOM_WRITES);

	return room < 0 ? (uint64_t) -room : 0;
}

bool
size_limits_can_free_disk(void)
{
	return size_limits_have_cache() && wal_generation_open(wal_generation()) &&
		   evictable_bytes() > lacking_bytes();
}

/* ---- the bounds */

static void
raise_bound(uint64_t *bound, const Meter *m)
{
	int64_t room = space_planned_room(ROOM_WRITES);

	*bound = max_u64(*bound, (meter_bytes(m) + (room > 0 ? (uint64_t) room : 0)) / 8 * RISE_EIGHTHS);
	if (*bound >= m->scope.share)
		*bound = 0;
}

static void
cut_bounds(DiskFit *fit, const Meter *meters)
{
	uint64_t evictable = evictable_bytes();
	uint64_t cut = max_u64(evictable / CUT_PART, lacking_bytes() + config_flush_bytes());
	double kept = cut < evictable ? 1 - (double) cut / (double) evictable : 0;
	char name[SIZE_LIMIT_NAME_MAX];

	for (int slot = 0; slot < SIZE_LIMITS_MAX; slot++) {
		const Meter *m = &meters[slot];

		if (!is_cache(m) || meter_bytes(m) <= SIZE_LIMIT_LEAST)
			continue;
		fit->bound[slot] = max_u64((uint64_t) ((double) meter_bytes(m) * kept), SIZE_LIMIT_LEAST);
		elog(LOG_LEVEL_WARNING,
			 "the data directory's file system is nearly full, so the cache \"%s\" keeps only %llu of its "
			 "%llu bytes: "
			 "add disk space, or lower its limit with kvctl limit set",
			 size_limit_name(m->limit, name), (unsigned long long) fit->bound[slot],
			 (unsigned long long) m->scope.share);
	}
}

/* Returns true if the cache's size is exact, and the evictions for its bound are done. */
static bool
is_within_bound(const Meter *m, uint64_t bound)
{
	if (m->source != SIZE_MEASURED || m->phase != METER_DONE || m->paused_ms != 0)
		return false;
	return bound == 0 || meter_bytes(m) <= bound + bound / ALLOWANCE_PART || evict_finds_nothing(m);
}

/* ---- the wait */

/* The worker finds only what tables hide. And history keeps what the last record has deleted, until another follows. */
static void
help_worker(Lsn mark)
{
	Lsn start, end;

	if (wal_reserved() == mark &&
		wal_insert(wal_generation(), WAL_TIME, 0, kvstore_applied_time(), NULL, 0, &start, &end) == ST_OK &&
		!wal_alone())
		procslot_wake(PROC_CONSENSUS);
	if (atomic_load(&kvs->flushed) < mark)
		atomic_store(&kvs->freeze_wanted, 1);
	procslot_wake(PROC_WALWRITER);
}

/* Returns true once all that was dead at the start of the wait has left the disk. */
static bool
has_waited(DiskWait *w)
{
	uint64_t now_ms = clock_mono_ms();

	if (w->mark == 0)
		*w = (DiskWait){ .mark = kvstore_applied(), .since_ms = now_ms };
	if (!w->is_freed && atomic_load(&kvs->freed_below) >= w->mark)
		*w = (DiskWait){ .mark = w->mark, .since_ms = now_ms, .is_freed = true };
	if (w->is_freed)
		return space_published().now_ms >= w->since_ms + SETTLE_MS && !space_awaits_release();
	if (now_ms >= w->since_ms + SETTLE_MS) {
		help_worker(w->mark);
		w->since_ms = now_ms;
	}
	return false;
}

bool
limit_fit_disk(DiskFit *fit, const Meter *meters)
{
	bool is_tight = space_level() >= SPACE_TIGHT, is_wanted = is_tight && size_limits_can_free_disk();
	/* While a backup or a copy has links to the files, evicting frees nothing. */
	bool may_cut = is_wanted && atomic_load(&kvs->space.linked) == LINKED_NONE;

	for (int slot = 0; slot < SIZE_LIMITS_MAX; slot++) {
		const Meter *m = &meters[slot];
		uint64_t *bound = &fit->bound[slot];

		if (!is_cache(m)) {
			*bound = 0;
			continue;
		}
		if (*bound != 0 && !is_tight)
			raise_bound(bound, m);
		/* Far from its limit, a meter would pause. */
		if (*bound != 0 || is_wanted)
			atomic_store(&limit_counters(m->limit)->needed_ms, clock_mono_ms());
		may_cut = may_cut && is_within_bound(m, *bound);
	}
	if (may_cut && !has_waited(&fit->wait))
		return true;
	if (may_cut)
		cut_bounds(fit, meters);
	fit->wait = (DiskWait){ 0 };
	return is_wanted;
}
