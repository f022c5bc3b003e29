/*
 * read_time.c - finds the log time of a write, and the log time that all open reads have reached.
 *
 * Whether a key has expired is decided by *log time*, the running maximum of the time stamps in the log. A read must
 * use one such time throughout (rule T4). So the answer to a write needs the time of its own record, and compaction
 * must keep what has not expired for any open read.
 */
#include "storage/read_time.h"

#include "common/kv_assert.h"
#include "common/process_local.h"
#include "ipc/epoch.h"
#include "storage/kvstore.h"
#include "storage/wal.h"

typedef struct TablesEnd {
	Lsn at;
	uint64_t time;
} TablesEnd;

Status
read_time_of_write(const Snapshot *s, HistoryNow before, Lsn version, uint64_t *time)
{
	HistoryWalk w = { .at = before.applied, .until = s->at, .time = before.time };
	Status st = ST_OK;
	WalRecord record;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	/* The headers suffice, as long as the ring has them. */
	while (w.time < s->log_time && w.at <= version &&
		   wal_ring_fetch_header(wal_generation(), w.at, &record.header)) {
		w.at += wal_record_size(record.header.length - WAL_HEADER_SIZE);
		if (record.header.log_time > w.time)
			w.time = record.header.log_time;
	}
	while (st == ST_OK && w.time < s->log_time && w.at <= version)
		st = history_walk_next(&w, &record);
	history_walk_end(&w);
	*time = w.time;
	return st;
}

/*
 * A read pins only a position. But log time rises with the position, so an earlier end of the tables that all pins have
 * passed gives a time. One such end is awaited at a time, so reads that overlap cannot stop expiry.
 */
uint64_t
read_time_reached(Lsn flushed, uint64_t time)
{
	static PROCESS_LOCAL TablesEnd passed, awaited;
	TablesEnd newest = { flushed, time };
	Lsn pinned = epoch_min_version(flushed);

	if (pinned >= awaited.at) {
		passed = pinned >= flushed ? newest : awaited;
		awaited = newest;
	}
	return passed.time < time ? passed.time : time;
}
