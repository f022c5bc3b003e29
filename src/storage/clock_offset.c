/*
 * clock_offset.c - the clock offset in the log and in the tables (doc/dev/formats-ops.md).
 *
 * TTLs run on *log time*, the time stamps in the log, which can never go back. When a wrong wall clock is corrected,
 * the two differ. That difference is stored as the clock offset, so that times of day can be converted (rule T5).
 *
 * The header says which process runs each function. The log clock's shared memory has the applied value.
 */
#include "storage/clock_offset.h"

#include <stdlib.h>

#include "ipc/logclock.h"
#include "kvstore_internal.h"
#include "storage/op.h"

#define KEY "\0clock_offset"
#define VALUE_SIZE 8

static Slice
offset_key(void)
{
	return slice_of(KEY, sizeof KEY - 1);
}

static bool
is_offset(Slice key, Slice value)
{
	return value.len == VALUE_SIZE && slice_eq(key, offset_key());
}

Status
clock_offset_insert(uint32_t generation, int64_t offset_ms, Lsn *end)
{
	uint8_t value[VALUE_SIZE];
	Op op = { .kind = OP_PUT, .key = offset_key(), .value = slice_of(value, sizeof value) };

	put_u64(value, (uint64_t) offset_ms);
	return kvstore_insert_op(generation, &op, end);
}

void
clock_offset_apply(const Entry *e)
{
	if (is_offset(e->key, e->value))
		logclock_store_offset((int64_t) get_u64(e->value.data));
}

Status
clock_offset_open(void)
{
	Snapshot s;
	Entry e;
	Status st;

	kvstore_begin_read(&s, 0);
	st = kvstore_get(&s, offset_key(), &e);
	if (st == ST_OK)
		clock_offset_apply(&e);
	kvstore_end_read();
	return st == ST_NOT_FOUND ? ST_OK : st;
}

void
clock_offset_of_record(const WalRecord *record, int64_t *offset_ms)
{
	Reader r = reader_of(record->body.data, record->body.len);
	Op op;

	if (record->header.kind == WAL_WRITE && record->header.count == 1 && op_decode(&r, &op) == ST_OK &&
		is_offset(op.key, op.value))
		*offset_ms = (int64_t) get_u64(op.value.data);
}

/* ---- times of day in history */

/* Reads the clock offset as of a position. Sets *version to that of the write that has set the offset, or to 0. */
static Status
offset_at(Lsn at, int64_t *offset_ms, Lsn *version)
{
	Snapshot then = { .at = at };
	Entry e;
	Status st = kvstore_get(&then, offset_key(), &e);

	*offset_ms = st == ST_OK && e.value.len == VALUE_SIZE ? (int64_t) get_u64(e.value.data) : 0;
	*version = st == ST_OK ? e.version : 0;
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/*
 * Sets *passed to whether log time ran through `time` between two positions. The time before a new term may have been
 * skipped.
 */
static Status
was_passed(const Snapshot *s, uint64_t time, Lsn from, Lsn until, bool *passed)
{
	HistoryWalk w = { .until = s->at };
	HistoryPosition position;
	WalRecord next;
	Status st = time < s->log_time ? history_locate_time(s, time, &position) : ST_SNAPSHOT_GONE;

	*passed = false;
	if (st != ST_OK || position.cursor <= from || position.cursor > until)
		return st == ST_SNAPSHOT_GONE ? ST_OK : st;
	w.at = position.cursor;
	st = history_walk_next(&w, &next);
	*passed = st == ST_OK && next.header.kind != WAL_TERM;
	history_walk_end(&w);
	return st;
}

Status
clock_offset_locate(const Snapshot *s, Lsn floor, uint64_t wall_ms, HistoryPosition *out)
{
	int64_t now = logclock_offset(), offset;

	KV_TRY(history_locate_time(s, logclock_shift(wall_ms, now), out));
	for (Lsn until = s->at, from; until >= floor; until = from) {
		bool ambiguous;

		KV_TRY(offset_at(until, &offset, &from));
		if (offset == now)
			continue;
		ambiguous = out->cursor > from && out->cursor <= until;
		if (!ambiguous)
			KV_TRY(was_passed(s, logclock_shift(wall_ms, offset), from, until, &ambiguous));
		if (ambiguous)
			return status_fail(
				ST_SNAPSHOT_GONE,
				"this time is ambiguous, because the clocks were set %s by %lld s: name a version "
				"from kvctl history or from the log",
				now > offset ? "back" : "forward", (llabs(now - offset) + 500) / 1000);
	}
	return ST_OK;
}
