/*
 * apply_prefetch.c - finds the keys that the next committed records will read, in the ring or in the log's files.
 *
 * The holder of APPLY runs it. Committed log that is not applied yet is neither cut off nor recycled.
 */
#include "apply_prefetch.h"

#include "storage/prefetch.h"

/* Where few operations read, a search for them ends after so much log. */
#define LOG_AHEAD ((Lsn) 1 << 20)

static bool
add_record(Prefetch *p, const WalRecord *rec, Lsn from)
{
	return (rec->header.kind != WAL_WRITE || prefetch_add_ops(p, rec->body)) && rec->end - from < LOG_AHEAD;
}

static void
add_from_ring(Prefetch *p, Lsn from, Lsn until)
{
	WalRecord rec = { .end = from };
	Buf scratch = { 0 };

	while (rec.end < until && wal_ring_read(rec.end, &scratch, &rec) == ST_OK && add_record(p, &rec, from))
		;
	buf_free(&scratch);
}

static void
add_from_files(Prefetch *p, Lsn from, Lsn until)
{
	WalReader *reader;
	WalRecord rec;

	if (wal_reader_open(from, until, &reader) != ST_OK)
		return;
	while (wal_reader_next(reader, &rec) == ST_OK && add_record(p, &rec, from))
		;
	wal_reader_close(reader);
}

void
apply_prefetch(Slice ops, Lsn next)
{
	Lsn commit = wal_commit(), floor = wal_ring_floor();
	Prefetch p = { 0 };

	if (prefetch_add_ops(&p, ops) && next < commit) {
		if (next < floor)
			add_from_files(&p, next, commit < floor ? commit : floor);
		else
			add_from_ring(&p, next, commit);
	}
	kvstore_prefetch(&p, next);
}
