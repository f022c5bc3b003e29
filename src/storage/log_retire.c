/*
 * log_retire.c - decides which old log files go, and removes or recycles them. Runs in the WAL writer.
 *
 * The log is needed until tables have its records, and after that by followers, archives, history and processes that
 * read it. Most of them give way when the disk is nearly full (space.c).
 */
#include "common/integer.h"
#include "history/history_internal.h"
#include "ipc/procslot.h"
#include "ipc/scaled_bound.h"
#include "kvstore_internal.h"
#include "storage/absent_log.h"

/*
 * Returns the position up to which a hold with HOLD_LENT is ignored. Such a hold keeps at most wal_keep_max bytes of
 * log, and none while the disk is full.
 */
static Lsn
lent_floor(void)
{
	Lsn written = wal_written();
	uint64_t most = (uint64_t) config.wal_keep_max;

	return atomic_load(&kvs->no_space) ? UINT64_MAX : written > most ? written - most : 0;
}

/* Returns the lowest log position that any process still holds, or `limit` if that is lower. */
static Lsn
oldest_hold(Lsn limit)
{
	Lsn lent = lent_floor();

	for (int i = 0, high = procslot_high_water(); i < high; i++) {
		Lsn hold = atomic_load(&kvs->hold[i]);

		/* The backend of a member that hangs would otherwise keep the log until writes are refused. */
		if ((hold & HOLD_GIVEN_UP) == HOLD_GIVEN_UP && atomic_load(&kvs->space_tight))
			continue;
		if ((hold & HOLD_LENT) != 0)
			hold = hold > lent ? hold - HOLD_LENT : 0;
		if (hold != 0 && hold < limit)
			limit = hold;
	}
	return limit;
}

/*
 * Returns the position below which the log is of no use: tables have its writes, and neither wal_keep, followers and
 * archives (up to wal_keep_max), nor joining nodes (copies.c) ask for it. Where the disk is full, followers get tables
 * instead.
 */
static Lsn
retire_target(bool is_tight)
{
	Lsn flushed = atomic_load(&kvs->flushed), written = wal_written(), needed = atomic_load(&kvs->keep_log);
	uint64_t keep = is_tight ? 0 : (uint64_t) config.wal_keep;
	uint64_t most = (uint64_t) config.wal_keep_max;
	Lsn below = flushed > keep ? flushed - keep : 0, least = written > most ? written - most : 0;
	Lsn joiners = atomic_load(&kvs->joiners_log);

	if (atomic_load(&kvs->no_space))
		return oldest_hold(flushed);
	if (atomic_load(&kvs->archives) < needed)
		needed = atomic_load(&kvs->archives);
	if (needed < least)
		needed = least;
	if (joiners != 0 && joiners < needed)
		needed = joiners;
	return oldest_hold(below < needed ? below : needed);
}

uint64_t
unneeded_log_bytes(void)
{
	uint64_t segment = kvs->control.wal_segment_size;
	Lsn from = max_u64(atomic_load(&kvs->log_floor), wal_files_floor()),
		to = retire_target(true) / segment * segment;

	return to > from ? to - from : 0;
}

/*
 * How many files are kept ahead of the log's end when it lets go of old ones: as many as it lets go of with a memtable,
 * besides the spare ones. To make one costs as much as to write it full. None is kept while space is tight.
 */
static int
files_ahead(void)
{
	uint64_t memtable = config_flush_bytes() / kvs->control.wal_segment_size;

	return (int) config.wal_spare_segments + (atomic_load(&kvs->space_tight) ? 0 : (int) memtable + 1);
}

Status
retire_log(void)
{
	uint64_t segment = kvs->control.wal_segment_size;
	Lsn old = atomic_load(&kvs->log_floor), below = retire_target(atomic_load(&kvs->space_tight) != 0);
	Lsn history = history_kept().at;
	Lsn most = (old > wal_files_floor() ? old : wal_files_floor()) + segment + RETIRE_BYTES;

	below = absent_log_floor(history != 0 && history < below ? history : below);
	below = min_u64(most, below) / segment * segment;
	if (below <= old)
		return ST_OK;
	/*
	 * A process that wants to keep this log from now on sees that it is being removed. One that asked earlier is seen
	 * here (kvstore_hold_log()).
	 */
	atomic_store(&kvs->log_floor, below);
	below = oldest_hold(below) / segment * segment;
	if (below < old)
		below = old;
	atomic_store(&kvs->log_floor, below);
	return below > old ? wal_retire_segments(below, files_ahead()) : ST_OK;
}
