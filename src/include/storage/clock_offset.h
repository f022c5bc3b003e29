/*
 * clock_offset.h - the system key that says how far log time is ahead of wall time (rule T5).
 *
 * TTLs run on *log time*, the time stamps in the log, which can never go back. So the two times differ after a wrong
 * clock has been corrected. The offset is needed to convert the times of day that clients give and get.
 *
 * An ordinary PUT writes it, so nodes of every release store it. Nothing that is applied depends on it.
 */
#ifndef STORAGE_CLOCK_OFFSET_H
#define STORAGE_CLOCK_OFFSET_H

#include "storage/history.h"
#include "storage/wal.h"

/* Logs a new clock offset, and fails as wal_insert() does. The leader's consensus worker calls this. */
KV_CHECK Status clock_offset_insert(uint32_t generation, int64_t offset_ms, Lsn *end);
/* Publishes the clock offset if this entry stores it. Apply passes each entry of the system keyspace. */
void clock_offset_apply(const Entry *e);
/* Loads the clock offset from the tables. The start calls this once they are open. */
KV_CHECK Status clock_offset_open(void);
/*
 * Works like history_locate_time(), but for a wall-clock time, within a read of history from `floor`. It also returns
 * SNAPSHOT_GONE if setting the clocks has made that time ambiguous.
 */
KV_CHECK Status clock_offset_locate(const Snapshot *s, Lsn floor, uint64_t wall_ms, HistoryPosition *out);
/* Sets *offset_ms if this record sets the offset. */
void clock_offset_of_record(const WalRecord *record, int64_t *offset_ms);

#endif
