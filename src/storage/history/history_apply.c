/*
 * history_apply.c - the replicated part of history: its beginning, its marks, and COMPACT (doc/dev/formats-ops.md).
 *
 * *History* is the old log and old versions that a node keeps, and COMPACT discards it up to a version. Reads of the
 * past must find a position or a time in the log, but the log can be read only from a record boundary. So applying the
 * log leaves *history marks*, which serve as a sparse index of it.
 *
 * Run by the process that applies the log (under the lock APPLY), and at the start. A mark is a version of the system
 * key `clock`. It names the end of a record and the log time there, and its version is one below that end. So a point
 * read at any position finds the nearest record boundary below it, and the log is never searched by content (rule L10).
 */
#include "history_internal.h"
#include "common/kv_assert.h"
#include "ipc/lwlock.h"
#include "storage/kvstore.h"

enum { MARK_END = 0, MARK_TERM = 8, MARK_TIME = 16, MARK_STEPS = 24 };

#define COMPACTED_SIZE 8

static Slice
clock_key(void)
{
	return slice_of(HISTORY_CLOCK_KEY, sizeof HISTORY_CLOCK_KEY - 1);
}

static Slice
compacted_key(void)
{
	return slice_of(HISTORY_COMPACTED_KEY, sizeof HISTORY_COMPACTED_KEY - 1);
}

/* ---- shared memory */

bool
history_begun(void)
{
	return atomic_load_explicit(&kvs->history.kept_count, memory_order_acquire) != 0;
}

LogPoint
history_kept(void)
{
	LogPoint p;

	(void) moment_load(&kvs->history.kept_count, kvs->history.kept, &p.at, &p.time);
	return p;
}

void
history_set_kept(LogPoint from)
{
	moment_store(&kvs->history.kept_count, kvs->history.kept, from.at, from.time);
	/* The store must precede the check of pins and holds (rule A10). */
	atomic_thread_fence(memory_order_seq_cst);
}

Lsn
history_floor(void)
{
	Lsn kept = history_kept().at, compacted = atomic_load(&kvs->history.compacted);

	return kept > compacted ? kept : compacted;
}

uint64_t
history_floor_time(void)
{
	return history_kept().time;
}

uint64_t
history_steps(void)
{
	return atomic_load(&kvs->history.steps);
}

HistoryNow
history_now(void)
{
	HistoryNow now;
	uint64_t n;

	do {
		n = moment_load(&kvs->moments, kvs->moment, &now.applied, &now.time);
		now.revision = atomic_load_explicit(&kvs->history.revision[n & 1], memory_order_acquire);
	} while (atomic_load_explicit(&kvs->moments, memory_order_acquire) != n);
	return now;
}

/* ---- reading the keys */

/*
 * Reads the value of a system key as of `at`, and checks its size. Sets *value to NULL if there is none. REQUIRES an
 * open read.
 */
static Status
read_value(Slice key, Lsn at, size_t size, const uint8_t **value)
{
	Entry e;
	Status st = superversion_get(read_superversion(), key, at, &e);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	*value = NULL;
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	if (e.value.len != size)
		return status_fail(ST_CORRUPT,
						   "the system key \"%.*s\" has %zu bytes instead of %zu: run kvd --check",
						   (int) key.len - 1, (const char *) key.data + 1, e.value.len, size);
	*value = e.value.data;
	return ST_OK;
}

Status
history_mark_below(Lsn at, LogPoint *out)
{
	const uint8_t *mark;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	KV_TRY(read_value(clock_key(), at, HISTORY_MARK_SIZE, &mark));
	*out = mark == NULL ? (LogPoint){ 0 } : (LogPoint){ get_u64(mark + MARK_END), get_u64(mark + MARK_TIME) };
	return ST_OK;
}

Status
history_steps_at(const Snapshot *s, uint64_t *steps)
{
	const uint8_t *mark;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	KV_TRY(read_value(clock_key(), s->at, HISTORY_MARK_SIZE, &mark));
	*steps = mark == NULL ? 0 : get_u64(mark + MARK_STEPS);
	return ST_OK;
}

/* ---- the start */

static Status
open_within_read(const Snapshot *s)
{
	LsmFloor floor = lsm_floor_at_start();
	const uint8_t *value;

	KV_TRY(read_value(clock_key(), s->at, HISTORY_MARK_SIZE, &value));
	if (value == NULL)
		return ST_OK;
	atomic_store(&kvs->history.steps, get_u64(value + MARK_STEPS));
	/* Tables from another node or from a backup come without a floor. */
	history_set_kept(floor.at != 0 ? (LogPoint){ floor.at, floor.time } : (LogPoint){ s->at, s->log_time });
	KV_TRY(read_value(compacted_key(), s->at, COMPACTED_SIZE, &value));
	if (value != NULL)
		atomic_store(&kvs->history.compacted, get_u64(value));
	return ST_OK;
}

Status
history_open(void)
{
	Snapshot s;
	Status st;

	kvstore_begin_read(&s, 0);
	st = open_within_read(&s);
	kvstore_end_read();
	return st;
}

/* Finds the first history mark from `from` on, or else the end of the tables. */
static Status
first_mark_from(const Snapshot *s, Lsn from, LogPoint *out)
{
	for (Lsn at = from; at < s->at; at += HISTORY_MARK_EVERY) {
		KV_TRY(history_mark_below(at, out));
		if (out->at >= from)
			return ST_OK;
	}
	*out = (LogPoint){ s->at, s->log_time };
	return ST_OK;
}

/* The manifest has the floor of its last edit. The log may have been recycled since, or begun again after a jump. */
Status
history_fit_log(void)
{
	LogPoint from;
	Snapshot s;
	Status st;

	if (!history_begun() || history_kept().at >= wal_files_floor())
		return ST_OK;
	kvstore_begin_read(&s, 0);
	st = first_mark_from(&s, wal_files_floor(), &from);
	kvstore_end_read();
	if (st == ST_OK)
		history_set_kept(from);
	return st;
}

/* ---- applying */

void
history_mark(const WalRecord *rec, uint64_t time, uint64_t step)
{
	uint8_t mark[HISTORY_MARK_SIZE];
	Entry e = { .key = clock_key(), .value = slice_of(mark, sizeof mark), .version = rec->end - 1 };

	KV_DEBUG_ASSERT(lwlock_mine(LWLOCK_APPLY, 0));
	put_u64(mark + MARK_END, rec->end);
	put_u64(mark + MARK_TERM, rec->header.term);
	put_u64(mark + MARK_TIME, time);
	put_u64(mark + MARK_STEPS, atomic_fetch_add(&kvs->history.steps, step) + step);
	apply_entry(&e);
}

static void
apply_compact(Lsn below, Lsn version)
{
	uint8_t value[COMPACTED_SIZE];
	Entry e = { .key = compacted_key(), .value = slice_of(value, sizeof value), .version = version };

	if (!history_begun() || below > version || below <= atomic_load(&kvs->history.compacted))
		return;
	put_u64(value, below);
	apply_entry(&e);
	atomic_store(&kvs->history.compacted, below);
}

/*
 * Sets where history begins, if it has not begun yet. In a store that has had no write yet, history has everything from
 * the log's first position on.
 */
static void
apply_beginning(LogPoint before, bool first_write)
{
	Lsn first = wal_first_lsn(&kvs->control);
	bool whole = first_write && atomic_load(&kvs->flushed) == first && before.at - first < HISTORY_MARK_EVERY;

	if (!history_begun())
		history_set_kept(whole ? (LogPoint){ first, before.time } : before);
}

void
history_apply(const Op *op, LogPoint before, bool first_write)
{
	Lsn below = op->value.len > 0 ? get_u64(op->value.data) : 0;

	KV_DEBUG_ASSERT(lwlock_mine(LWLOCK_APPLY, 0));
	KV_DEBUG_ASSERT(op->kind == OP_HISTORY);
	if (op->value.len == 0)
		apply_beginning(before, first_write);
	else
		apply_compact(below == HISTORY_COMPACT_ALL ? before.at : below, before.at);
}

/* ---- writing */

Status
history_insert_beginning(uint32_t generation, Lsn *end)
{
	return kvstore_insert_op(generation, &(Op){ .kind = OP_HISTORY, .key = clock_key() }, end);
}

Status
history_encode_compact(Buf *body, Lsn below)
{
	uint8_t value[COMPACTED_SIZE];
	Op op = { .kind = OP_HISTORY, .key = compacted_key(), .value = slice_of(value, sizeof value) };

	put_u64(value, below);
	return op_encode(body, &op);
}

Status
history_compact_outcome(Lsn version)
{
	Status st = kvstore_took_effect(compacted_key(), version);

	return st == ST_NOT_FOUND ? ST_SNAPSHOT_GONE : st;
}

Status
history_compact(uint32_t generation, Lsn below, int timeout_ms)
{
	Buf body = { 0 };
	Lsn version;
	Snapshot s;
	Status st;

	KV_TRY(history_encode_compact(&body, below));
	kvstore_hold();
	st = kvstore_write_urgent(generation, &body, 1, timeout_ms, &version);
	buf_free(&body);
	if (st != ST_OK) {
		kvstore_release();
		return st;
	}
	kvstore_begin_own_read(&s);
	st = history_compact_outcome(version);
	kvstore_end_read();
	return st;
}
