/*
 * history_internal.h - what the files of history share with each other and with the rest of the engine.
 *
 * *History* is the old log and old versions that a node keeps for watches and reads of the past, from a position called
 * the *floor* on (storage/history.h). The log can be read only from the start of a record. So applying it leaves
 * *marks*, a sparse index of record boundaries and their times. APPLY is the lock of the process that applies the log.
 */
#ifndef STORAGE_HISTORY_INTERNAL_H
#define STORAGE_HISTORY_INTERNAL_H

#include "kvstore_internal.h"
#include "storage/history.h"

/* Apply writes a history mark at each record that crosses a multiple of this position. This is part of the format. */
#define HISTORY_MARK_EVERY 65536
#define HISTORY_MARK_SIZE 32
/* The bytes that a history mark takes in a memtable. */
#define HISTORY_MARK_COST (sizeof HISTORY_CLOCK_KEY + HISTORY_MARK_SIZE + MEMTABLE_ENTRY_OVERHEAD)

/* ---- history_apply.c */
/* Loads the state of history from the tables. The start calls this once they are open. */
KV_CHECK Status history_open(void);
/* Raises the floor of history to where this node's log begins. The start calls this once the log is recovered. */
KV_CHECK Status history_fit_log(void);
/* Applies an OP_HISTORY, which is alone in its record. `before` is the start of that record. REQUIRES APPLY. */
void history_apply(const Op *op, LogPoint before, bool first_write);
/* Returns true if this record gets a history mark, even if nothing in it moves log time. */
static inline bool
history_mark_due(const WalRecord *rec)
{
	return (rec->header.lsn / HISTORY_MARK_EVERY != rec->end / HISTORY_MARK_EVERY ||
			rec->header.kind == WAL_TERM) &&
		   history_begun();
}
/*
 * Writes a history mark for the end of a record. Log time is `time` after the record, and `step` ms of it were a jump.
 * REQUIRES APPLY, and room for HISTORY_MARK_COST in the memtable.
 */
void history_mark(const WalRecord *rec, uint64_t time, uint64_t step);
/* Finds the newest history mark at or below `at`. out->at is 0 if there is none. REQUIRES an open read. */
KV_CHECK Status history_mark_below(Lsn at, LogPoint *out);
/*
 * Returns the point from which the node keeps log and versions. Its `at` is 0 if history has not begun. COMPACT may
 * have raised history_floor() beyond that point.
 */
LogPoint history_kept(void);
/*
 * Publishes a new history_kept(). The compaction worker calls this, and before it runs, the process that opens the
 * store or applies the log.
 */
void history_set_kept(LogPoint from);

/*
 * history_begin_read_before() works like history_begin_read(), but only `needed` has to reach the floor. *cursor has to
 * be in the log that is kept.
 */
/* This value for `needed` says that the reader was there before any COMPACT that has passed it. */
#define HISTORY_ADMITTED UINT64_MAX
KV_CHECK Status history_begin_read_before(Snapshot *s, Lsn *cursor, Lsn needed);

/* ---- history_read.c. REQUIRES history_begin_read(), or a read of the compaction worker. */
/* Finds the newest point at or below `at` from which the log can be read: a history mark, or else `kept`. */
KV_CHECK Status history_point_below(LogPoint kept, Lsn at, LogPoint *out);
/*
 * Finds the last history mark up to s->at whose log time is at most `time`, or else `kept`. REQUIRES kept.time <= time.
 */
KV_CHECK Status history_point_before(const Snapshot *s, LogPoint kept, uint64_t time, LogPoint *out);
/*
 * Works like history_locate(). Also sets *record to the start of the record in which the cursor lay before it was
 * moved.
 */
KV_CHECK Status history_locate_from(const Snapshot *s, LogPoint kept, Lsn cursor, HistoryPosition *out,
									LogPoint *record);

/* ---- history_readers.c */
/*
 * The log position of one feed of this backend, for which the floor of history waits briefly. A zeroed reader is not
 * waited for.
 */
typedef struct HistoryReader {
	Lsn at;
	struct HistoryReader *previous, *next;
} HistoryReader;
/* Records that the reader needs the log from `to` on, which must not be 0. */
void history_reader_move(HistoryReader *r, Lsn to);
void history_reader_end(HistoryReader *r);
/*
 * Raises history_kept() as soon as the connected readers allow it. The compaction worker calls this repeatedly until it
 * has risen.
 */
void history_raise_kept(LogPoint to);

/* ---- history_etcd.c */
/* Checks whether the store has the system key which says that etcd's API was served. REQUIRES an open read. */
KV_CHECK Status history_look_for_etcd(const Snapshot *s);
/* Returns true if this cluster has served etcd's API, and still can because it is no shard. */
bool history_serves_etcd(void);

/* ---- history_keep.c */
/*
 * Sets *lowest to the lowest position that is still pinned at this log time and that a floor at `from` serves, or to
 * UINT64_MAX. The result may be from - 1, for a read at a point in time. REQUIRES an open read.
 */
KV_CHECK Status history_lowest_kept(const Snapshot *now, Lsn from, uint64_t time, Lsn *lowest);

/* ---- history_floor.c: compaction worker */
/*
 * Raises the floor of history now and then. Returns where history_kept() will be once the readers have moved. REQUIRES
 * that no read is open, unless history_kept() is still 0.
 */
Lsn history_trim(void);
/*
 * Returns the log time up to which compaction may treat entries as expired: `time`, or less while history needs them.
 */
uint64_t history_expired_by(uint64_t time);

#endif
