/*
 * read_time.h - the log time that belongs to a position (rule T4: a read has one log time).
 */
#ifndef STORAGE_READ_TIME_H
#define STORAGE_READ_TIME_H

#include "storage/history.h"

/*
 * The log time at which the operation at `version` was applied. `before` is a moment before its record was inserted.
 * REQUIRES a read that sees the operation.
 */
KV_CHECK Status read_time_of_write(const Snapshot *s, HistoryNow before, Lsn version, uint64_t *time);
/*
 * For the compactor, whose tables end at position `flushed` and log time `time`. Returns a log time, at most that one,
 * that every open read has reached. Entries that expire later must be kept.
 */
uint64_t read_time_reached(Lsn flushed, uint64_t time);

/*
 * kvstore_begin_read_at() for a later page of a client's scan. If an entry has expired since the snapshot, but its key
 * is live now, scans, kvstore_get() and kvstore_peek() return that entry with the key's present deadline.
 */
KV_CHECK Status read_begin_page(Snapshot *s, uint64_t now, Lsn at);

#endif
