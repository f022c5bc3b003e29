/*
 * log_retire.c - removes or recycles the log files below the plan's floor. Runs in the WAL writer.
 */
#include "common/integer.h"
#include "ipc/scaled_bound.h"
#include "kvstore_internal.h"

/*
 * How many files are kept ahead of the log's end when it lets go of old ones: as many as it lets go of with a memtable,
 * besides the spare ones. To make one costs as much as to write it full. None is kept while space is tight.
 */
static int
files_ahead(void)
{
	uint64_t memtable = config_flush_bytes() / kvs->control.wal_segment_size;

	return (int) config.wal_spare_segments + (space_level() >= SPACE_TIGHT ? 0 : (int) memtable + 1);
}

Status
retire_log(void)
{
	uint64_t segment = kvs->control.wal_segment_size;
	Lsn old = atomic_load(&kvs->log_floor), most = max_u64(old, wal_files_floor()) + segment + RETIRE_BYTES;
	Lsn below = min_u64(space_log_floor(), most) / segment * segment;

	if (below <= old)
		return ST_OK;
	/*
	 * A process that wants to keep this log from now on sees that it is being removed. One that asked earlier is seen
	 * here (kvstore_hold_log()).
	 */
	atomic_store(&kvs->log_floor, below);
	below = max_u64(old, min_u64(below, space_log_floor() / segment * segment));
	atomic_store(&kvs->log_floor, below);
	return below > old ? wal_retire_segments(below, files_ahead()) : ST_OK;
}
