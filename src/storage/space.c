/*
 * space.c - a disk that is nearly full: when writes are refused, and what is done so that they need not be.
 *
 * space_check() is the WAL writer's, space_room() and space_reclaimed() the compaction worker's.
 *
 * Writes need room twice: for the log now, for a table when their memtable is written out. So they are refused while
 * the file system has less free than disk_reserve and what is still to be written out, which is before anything
 * fails. In this state
 *   - memtables are written out and all log below them is let go: what deletes need stays;
 *   - what is deleted goes to a table soon, not when its memtable is full, and old snapshots are given up: only then
 *     can what it hides go;
 *   - tables are written anew without what is hidden in them, one at a time (lsm_reclaim()): that takes little room,
 *     which the reserve has.
 * It ends by itself, with a quarter of a memtable to spare, so that it does not flicker.
 *
 * Before that, space is *tight*: less than a quarter of disk_reserve is left until writes are refused. The same is done
 * then, but nothing is taken from a scan that goes on, from a connected follower or from an archive. Writers are
 * slowed then, for as long as the compaction worker finds work, because space returns only with that work.
 *
 * They are also slowed while a backup or a copy has links to the files, because its progress frees space, too. Just
 * before writes would be refused, one that keeps space is given up (replication/catchup/snapshot.c).
 *
 * A fast writer can use up that quarter between two checks, and log goes only after two processes have had their turn.
 * So the log that is about to go counts as free for a few seconds, in which writers are slowed. So does the table
 * of a flush that is due, which takes its space before its memtable stops counting. On a busy machine the check itself
 * can be late. Writers then estimate the free space from the log that they have added since, and slow themselves.
 *
 * kvd-redis-server may keep files on the same disk that it can do without. It is asked to remove them a little before
 * space is tight. Until it has, writers are slowed and may use most of the reserve, so that a fast one is not refused.
 */
#include "common/elog.h"
#include "common/integer.h"
#include "ipc/epoch.h"
#include "ipc/stop_point.h"
#include "kvstore_internal.h"
#include "port/clock.h"
#include "port/fs.h"
#include "storage/copies.h"
#include "storage/metadata.h"

#define CHECK_MS 250   /* how often free space is asked for */
#define CHECK_PART 16  /* and after log of this part of disk_reserve, so that a fast writer does not pass it */
#define TIGHT_PART 4   /* of disk_reserve */
#define HYSTERESIS 4   /* 1/4 of a memtable more than needed ends the state */
#define QUIET_MS 1000  /* no write for so long: those who delete wait for the space */
#define FREEZE_SHARE 4 /* or so much of a memtable has come */
#define PILED_STEPS 5  /* with many tables in level 0: 2 s to the next one, twice that for each more, up to 32 s */
#define LENT_MS 2000   /* After its end, a compaction keeps its part of the reserve for at most so long. */
#define REST_MS 2000   /* The node is at rest if it writes less than a 64th of a memtable in this time. */
#define REST_PART 64
#define RELEASE_MS 5000 /* Log that has not gone after so long is held by a reader, and no longer counts as free. */
#define FAST_PART 8     /* Writers are fast if their log has taken this part of the spare space since the last check. */
#define LAST_PART 16    /* A backup gives way when only this part of tight_bytes() is left, if it keeps more. */
#define FAST_NAP_MS 2
#define RELEASE_NAP_MS 20
#define WORK_MS 1000   /* Writers stay slowed for so long after the worker's last work, since more often follows. */

static uint64_t
unflushed(void)
{
	Lsn written = chain_written_out(), taken = kvstore_taken();

	return taken > written ? taken - written : 0;
}

/* ---- WAL writer */

static void
tell(bool full, uint64_t left, uint64_t needed)
{
	if (full)
		elog(LOG_LEVEL_WARNING,
			 "%llu MB free on the data directory's file system, %llu MB needed (disk_reserve and memtables): writes "
			 "are refused, deletes and reads go on",
			 (unsigned long long) (left / (uint64_t) MB), (unsigned long long) (needed / (uint64_t) MB));
	else
		elog(LOG_LEVEL_LOG, "%llu MB free again: writes go on", (unsigned long long) (left / (uint64_t) MB));
}

static uint32_t
level0_tables(void)
{
	uint32_t n;

	epoch_enter();
	n = atomic_load(&kvs->current)->version->ntables[0];
	epoch_leave();
	return n;
}

/*
 * How long after the last table: reads look at each, and those that pile up cannot be merged while there is no room.
 * But what is deleted in memory brings no space back before it is in one, so it never waits for good.
 */
static uint64_t
table_every_ms(void)
{
	uint32_t n = level0_tables(), many = (uint32_t) config.l0_slowdown, steps = n - many + 1;

	if (n < many)
		return 0;
	return QUIET_MS << (steps < PILED_STEPS ? steps : PILED_STEPS);
}

/* Should what is in memory go to a table now? Not over and over in small ones. */
static bool
want_table(uint64_t now_ms, bool just_full)
{
	static Lsn applied_before;
	static uint64_t quiet_since, last;
	Lsn applied = kvstore_applied();
	uint64_t every = table_every_ms();
	bool due;

	if (applied != applied_before) {
		applied_before = applied;
		quiet_since = now_ms;
	}
	due = just_full || now_ms - quiet_since >= QUIET_MS ||
		unflushed() >= config_flush_bytes() / FREEZE_SHARE || (every > 0 && now_ms - last >= 2 * every);
	if (unflushed() == 0 || !due || (!just_full && now_ms - last < every))
		return false;
	last = now_ms;
	return true;
}

/* Returns the bytes of log in the frozen memtable that is being flushed or is next, or 0 if there is none. */
static uint64_t
next_flush_bytes(void)
{
	Lsn from = chain_written_out(), to;
	const Superversion *now;

	epoch_enter();
	now = atomic_load(&kvs->current);
	to = now != NULL && now->nfrozen > 0 ? now->frozen_end[now->nfrozen - 1] : 0;
	epoch_leave();
	return to > from ? to - from : 0;
}

/* While space is tight: a flush lets the log go, and shows compaction what was deleted. */
static bool
is_table_worth_it(void)
{
	return next_flush_bytes() == 0 && unflushed() >= config_flush_bytes() / FREEZE_SHARE && table_every_ms() == 0;
}

/* A small reserve has no room for the table that a flush writes before its log can go. */
static uint64_t
tight_bytes(void)
{
	return (uint64_t) config.disk_reserve / TIGHT_PART + (config.memtable_flush_size != 0 ? config_flush_bytes() : 0);
}

/* The slowed writers of a tight disk need about 15 seconds to leave only so much. It is never 0. */
static uint64_t
last_bytes(void)
{
	return tight_bytes() / LAST_PART + 1;
}

static uint64_t
log_between_checks(void)
{
	return max_u64((uint64_t) config.disk_reserve / CHECK_PART, MB);
}

static bool
check_is_due(uint64_t now_ms)
{
	static uint64_t next_ms;
	static Lsn next_at;

	if (now_ms < next_ms && wal_written() < next_at)
		return false;
	next_ms = now_ms + CHECK_MS;
	next_at = wal_written() + log_between_checks();
	return true;
}

/* Returns the bytes of log that a tight disk is about to get back, out of the `unneeded` ones. */
static uint64_t
log_about_to_go(bool is_tight, uint64_t unneeded, uint64_t now_ms)
{
	static uint64_t moved_ms;
	static Lsn floor_before;
	Lsn floor = atomic_load(&kvs->log_floor);

	if (!atomic_load(&kvs->space_tight) || floor != floor_before || unneeded == 0)
		moved_ms = now_ms;
	floor_before = floor;
	return is_tight && now_ms - moved_ms < RELEASE_MS ? unneeded : 0;
}

static uint32_t longest_nap_ms = UINT32_MAX;

uint32_t
space_longest_nap_ms(void)
{
	return longest_nap_ms;
}

static void
plan_next_check(bool is_tight, bool releases_log, uint64_t spare)
{
	static Lsn written_before;
	Lsn written = wal_written();

	if (is_tight)
		longest_nap_ms = releases_log ? RELEASE_NAP_MS : CHECK_MS;
	else
		longest_nap_ms = written > written_before + spare / FAST_PART ? FAST_NAP_MS : UINT32_MAX;
	written_before = written;
}

uint64_t
space_unchecked_rate(void)
{
	Lsn due = atomic_load(&kvs->throttle.check_due_at), at = wal_reserved(), end;
	uint64_t spare;

	if (due == 0 || at <= due)
		return 0;
	end = atomic_load(&kvs->throttle.spare_ends_at);
	spare = end > at ? (end - at) * LOG_TIMES : 0;
	return spare < tight_bytes() ? throttle_space_rate(spare, tight_bytes()) : 0;
}

void
space_check(uint64_t now_ms)
{
	bool was = atomic_load(&kvs->no_space) != 0, full, tight, wants_table;
	uint64_t left, needed, going, lent, flushing, spare, usable;
	Lsn written = wal_written();

	if (!check_is_due(now_ms) || stop_point_skips("space-check"))
		return;
	/* These come before the free space is read, because a flush or a compaction may end in between. */
	flushing = next_flush_bytes();
	lent = atomic_load(&kvs->space_lent);
	needed = (uint64_t) config.disk_reserve + unflushed();
	if (chain_free_space(&left) != ST_OK) {
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
		atomic_store(&kvs->throttle.check_due_at, 0);
		return;
	}
	spare = left > needed ? left - needed : 0;
	tight = left < needed + tight_bytes();
	going = log_about_to_go(tight, unneeded_log_bytes(), now_ms);
	lent = copies_prolong_loan(max_u64(lent, atomic_load(&kvs->space_lent)), now_ms);
	lent = min_u64(lent + going + flushing, (uint64_t) config.disk_reserve / 2);
	full = was ? left < needed + config_flush_bytes() / HYSTERESIS : left + lent < needed;
	tight = tight || full;
	atomic_store(&kvs->space_tight, tight);
	atomic_store_explicit(&kvs->throttle.releases_log, going != 0, memory_order_relaxed);
	plan_next_check(tight, going != 0, spare);
	chain_update_free_space(left);
	atomic_store(&kvs->space_free, left);
	atomic_store(&kvs->crowded, left < needed + (uint64_t) config.disk_reserve / 2);
	atomic_store(&kvs->space_needed, needed);
	usable = full || left + lent < needed + last_bytes() ? 0 : left + lent - needed - last_bytes();
	copies_check_space(full ? 0 : spare, usable, now_ms);
	atomic_store(&kvs->copies_most_kept, usable == 0 ? last_bytes() : 0);
	throttle_for_space(tight, left, needed, tight_bytes());
	wants_table = full ? want_table(now_ms, !was) : tight && is_table_worth_it();
	atomic_store(&kvs->throttle.awaits_flush, !full && (wants_table || flushing != 0));
	atomic_store(&kvs->throttle.spare_ends_at, written + spare / LOG_TIMES);
	atomic_store(&kvs->throttle.check_due_at, written + log_between_checks());
	if (full != was) {
		tell(full, left, needed);
		atomic_store(&kvs->full_since_ms, full ? clock_wall_ms() : 0);
	}
	if (wants_table)
		atomic_store(&kvs->freeze_wanted, 1);
	atomic_store(&kvs->no_space, full);
}

bool
kvstore_has_room(void)
{
	return atomic_load_explicit(&kvs->crowded, memory_order_relaxed) == 0 && !kvstore_metadata_is_full();
}

/* ---- compaction worker */

bool
space_is_kept_for_copy(void)
{
	return copies_links().exist && copies_are_awaited();
}

uint64_t
space_room(void)
{
	bool full = atomic_load(&kvs->no_space) != 0;
	uint64_t segment = kvs->control.wal_segment_size, keep = segment + unflushed(), left;

	if (fs_free_space(".", &left) != ST_OK)
		return 0;
	/*
	 * The reserve is for what gives space back; before it is needed, half of it is left alone. The log's spare files
	 * are there by then, and those that are let go come back as new ones: one is kept room for.
	 */
	if (!full)
		keep += (uint64_t) config.wal_spare_segments * segment + (uint64_t) config.disk_reserve / 2;
	if (!full && space_is_kept_for_copy())
		/* The inputs of this compaction will stay, so it cannot borrow. The writers get the other half. */
		keep = max_u64(keep, (left + (uint64_t) config.disk_reserve + unflushed()) / 2);
	return left > keep ? left - keep : 1;
}

static bool
is_at_rest(void)
{
	static uint64_t since_ms;
	static Lsn applied_then;
	static bool was_quiet;
	uint64_t now_ms = clock_mono_ms();
	bool is_quiet = kvstore_applied() - applied_then < config_flush_bytes() / REST_PART;

	if (!is_quiet || now_ms - since_ms >= REST_MS) {
		was_quiet = is_quiet && since_ms != 0;
		since_ms = now_ms;
		applied_then = kvstore_applied();
	}
	return was_quiet;
}

LsmSpace
space_for_values(void)
{
	uint64_t needed = (uint64_t) config.disk_reserve + unflushed(), left = 0;
	LsmSpace space = { .is_known = fs_free_space(".", &left) == ST_OK, .is_exported = copies_links().exist };

	space.released_below = copies_links().released_below;
	space.spare = left > needed ? left - needed : 0;
	space.is_tight = atomic_load(&kvs->space_tight) != 0;
	space.is_wanted = copies_need_room();
	space.is_at_rest = is_at_rest();
	return space;
}

void
space_note_work(bool is_working)
{
	static uint64_t until_ms;

	if (is_working)
		until_ms = clock_mono_ms() + WORK_MS;
	atomic_store_explicit(&kvs->throttle.frees_space, copies_links().exist || clock_mono_ms() < until_ms,
	                      memory_order_relaxed);
}

/* The input files of a compaction are removed when their last reader has left, and closed a moment after that. */
void
space_note_compaction(void)
{
	static uint64_t noted_ms, retired_ms;
	uint64_t now_ms = clock_mono_ms(), lent;
	LsmRunning running;

	lsm_running(&running);
	lent = min_u64(running.out + lsm_collecting_bytes(), (uint64_t) config.disk_reserve / 2);
	if (lsm_has_retired())
		retired_ms = now_ms;
	if (lent < atomic_load(&kvs->space_lent) && now_ms < max_u64(noted_ms, retired_ms) + CHECK_MS &&
	    now_ms < noted_ms + LENT_MS)
		return;
	atomic_store(&kvs->space_lent, lent);
	noted_ms = now_ms;
}

void
space_reclaimed(uint64_t before, uint64_t after)
{
	atomic_fetch_add(&kvs->reclaims, 1);
	if (before > after)
		atomic_fetch_add(&kvs->reclaimed_bytes, before - after);
}
