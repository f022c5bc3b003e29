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

/* Apply writes a mark at each record that crosses a multiple of this. Part of the format. */
#define HISTORY_MARK_EVERY 65536
#define HISTORY_MARK_SIZE 32
/* What a mark takes of a memtable. */
#define HISTORY_MARK_COST (sizeof HISTORY_CLOCK_KEY + HISTORY_MARK_SIZE + MEMTABLE_ENTRY_OVERHEAD)

/* ---- history_apply.c */
/* At the start, once the tables are open: take over what they know of history. */
KV_CHECK Status history_open(void);
/* At the start, once the log is recovered: raise the floor to where this node's log begins. */
KV_CHECK Status history_fit_log(void);
/* REQUIRES APPLY. An OP_HISTORY, which is alone in its record. before: the start of that record. */
void history_apply(const Op *op, LogPoint before, bool first_write);
/* Does this record get a mark, even if nothing in it moves log time? */
static inline bool
history_mark_due(const WalRecord *rec)
{
	return (rec->header.lsn / HISTORY_MARK_EVERY != rec->end / HISTORY_MARK_EVERY ||
			rec->header.kind == WAL_TERM) &&
		   history_begun();
}
/* REQUIRES APPLY, and room for HISTORY_MARK_COST. Log time is `time` after the record; `step` of it was a jump. */
void history_mark(const WalRecord *rec, uint64_t time, uint64_t step);
/* Within a read: the newest mark at or below `at`. out->at 0: there is none. */
KV_CHECK Status history_mark_below(Lsn at, LogPoint *out);
/* The node keeps log and versions from here on. COMPACT may have raised history_floor() beyond it. at 0: no history. */
LogPoint history_kept(void);
/* Compaction worker; before it runs, the process that opens or applies. */
void history_set_kept(LogPoint from);

/* As history_begin_read(), but only `needed` has to reach the floor. *cursor has to be in the log that is kept. */
/* As `needed`: the reader was there before any COMPACT that has passed it. */
#define HISTORY_ADMITTED UINT64_MAX
KV_CHECK Status history_begin_read_before(Snapshot *s, Lsn *cursor, Lsn needed);

/* ---- history_read.c. REQUIRES history_begin_read(), or a read of the compaction worker. */
/* The newest point at or below `at` from which the log can be walked: a mark, or else `kept`. */
KV_CHECK Status history_point_below(LogPoint kept, Lsn at, LogPoint *out);
/* The last such point up to s->at whose time is at most `time`. REQUIRES kept.time <= time. */
KV_CHECK Status history_point_before(const Snapshot *s, LogPoint kept, uint64_t time, LogPoint *out);
/* As history_locate(). *record: the start of the record that the cursor lay in before it was moved. */
KV_CHECK Status history_locate_from(const Snapshot *s, LogPoint kept, Lsn cursor, HistoryPosition *out,
									LogPoint *record);

/* ---- history_readers.c */
/* One feed of this backend. All zero: the floor does not wait for it. */
typedef struct HistoryReader {
	Lsn at;
	struct HistoryReader *previous, *next;
} HistoryReader;
/* The reader needs the log from here on, which is not 0. */
void history_reader_move(HistoryReader *r, Lsn to);
void history_reader_end(HistoryReader *r);
/* Compaction worker: raise history_kept() as soon as the readers allow it. Call it again until it has risen. */
void history_raise_kept(LogPoint to);

/* ---- history_etcd.c */
/* Within a read: learn what the store says. */
KV_CHECK Status history_look_for_etcd(const Snapshot *s);
/* Has this cluster served etcd's API, and can it still? */
bool history_serves_etcd(void);

/* ---- history_keep.c */
/*
 * Within a read: the lowest position that is still kept at this log time, and that a floor at `from` serves. That may
 * be the one just before it, for a read at a time. UINT64_MAX: none.
 */
KV_CHECK Status history_lowest_kept(const Snapshot *now, Lsn from, uint64_t time, Lsn *lowest);

/* ---- history_floor.c: compaction worker */
/* Move the floor up, now and then. Not within a read. Returns where history_kept() will be once readers have moved. */
Lsn history_trim(void);
/* Log time up to which compaction may treat entries as expired: `time`, or less while history needs them. */
uint64_t history_expired_by(uint64_t time);

#endif
