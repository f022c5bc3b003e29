/*
 * range_check.c - finds changes in ranges since a snapshot, and inserts a record where there were none.
 *
 * A transaction that has scanned a range must not commit if another one has written there since (a phantom). So the
 * log from its snapshot on is checked first. The *ring* is the buffer that has the newest log in memory.
 *
 * Run by backends of a leader, without a lock. The ring shows the log up to its end, so it is read first. The store is
 * asked only for log that has left the ring.
 */
#include "storage/range_check.h"

#include <stdlib.h>

#include "common/kv_assert.h"
#include "common/process_local.h"
#include "ipc/logclock.h"
#include "kvstore_internal.h"
#include "storage/kvstore.h"
#include "tail_index.h"

/* The most memory that the keys of all ranges of one check may take. */
#define BYTES_MAX (4 * (size_t) KV_RECORD_MAX)
#define BEFORE_NAME (1 + SHARD_SORT_KEY_PREFIX)

/* ---- the ranges */

Status
range_check_add(RangeCheck *c, Slice first, Slice last, bool with_last)
{
	size_t size = first.len + last.len + with_last;
	CheckedRange range;
	uint8_t *copy;

	if (slice_cmp(first, last) >= (with_last ? 1 : 0))
		return ST_OK;
	c->bytes += size + sizeof range;
	if (c->bytes > BYTES_MAX)
		return status_fail(ST_BATCH_TOO_LARGE, "the ranges that a transaction reads take more than %zu bytes",
						   BYTES_MAX);
	copy = arena_alloc(&c->memory, size);
	if (copy == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the ranges of a transaction");
	memcpy(copy, first.data, first.len);
	memcpy(copy + first.len, last.data, last.len);
	if (with_last)
		copy[size - 1] = 0; /* This gives the next possible key. */
	range = (CheckedRange){ slice_of(copy, first.len), slice_of(copy + first.len, size - first.len) };
	c->sorted = false;
	return buf_append(&c->ranges.buf, &range, sizeof range);
}

static int
range_order(const void *a, const void *b)
{
	return slice_cmp(((const CheckedRange *) a)->first, ((const CheckedRange *) b)->first);
}

const CheckedRange *
range_check_ranges(RangeCheck *c, size_t *n)
{
	CheckedRange *r = c->ranges.items;
	size_t kept = 0;

	*n = ARRAY_COUNT(c->ranges);
	if (c->sorted || *n == 0)
		return r;
	qsort(r, *n, sizeof *r, range_order);
	for (size_t i = 1; i < *n; i++) {
		if (slice_cmp(r[i].first, r[kept].last) > 0)
			r[++kept] = r[i];
		else if (slice_cmp(r[i].last, r[kept].last) > 0)
			r[kept].last = r[i].last;
	}
	*n = kept + 1;
	c->ranges.buf.len = *n * sizeof *r;
	c->sorted = true;
	return r;
}

void
range_check_free(RangeCheck *c)
{
	buf_free(&c->ranges.buf);
	arena_free(&c->memory);
}

static bool
is_of_names(Slice key)
{
	return key.len >= BEFORE_NAME && key.data[0] != KEYSPACE_SYSTEM && key.data[0] <= KEYSPACE_LAST &&
		   memcmp(key.data + 1, RANGE_NAMES_SLOT, SHARD_SORT_KEY_PREFIX) == 0 && shard_is_hashed();
}

static Slice
name_in(uint8_t *room, Slice key)
{
	memcpy(room, key.data, key.len);
	memcpy(room + 1, RANGE_NAMES_SLOT, SHARD_SORT_KEY_PREFIX);
	return slice_of(room, key.len > BEFORE_NAME ? key.len : BEFORE_NAME);
}

CheckedRange
range_names(Slice first, Slice last)
{
	static PROCESS_LOCAL uint8_t room[2][INTERNAL_KEY_MAX + 2];

	if (first.len == 0 || first.data[0] == KEYSPACE_SYSTEM || first.data[0] > KEYSPACE_LAST ||
		!shard_is_hashed() || is_of_names(first))
		return (CheckedRange){ first, last };
	if (first.len >= BEFORE_NAME && last.len >= BEFORE_NAME &&
		memcmp(first.data, last.data, BEFORE_NAME) == 0)
		return (CheckedRange){ name_in(room[0], first), name_in(room[1], last) };
	return (CheckedRange){ name_in(room[0], slice_of(first.data, 1)),
						   last.data[0] > first.data[0] ? last : range_space_end(first.data[0]) };
}

bool
range_check_has(RangeCheck *c, Slice key, Slice end)
{
	size_t n, low = 0;
	const CheckedRange *r = range_check_ranges(c, &n);

	for (size_t high = n; low < high;) { /* Find the first range that ends after the key. */
		size_t middle = low + (high - low) / 2;

		if (slice_cmp(r[middle].last, key) <= 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low < n && (slice_cmp(r[low].first, key) <= 0 || slice_cmp(r[low].first, end) < 0);
}

/* Works like range_check_has(), but a hashed key matches both the ranges of its slot and those of range_names(). */
static bool
is_checked(RangeCheck *c, Slice key, Slice end)
{
	CheckedRange names = range_names(key, end.len > 0 ? end : key);

	return range_check_has(c, key, end) ||
		   (names.first.data != key.data && range_check_has(c, names.first, end.len > 0 ? names.last : end));
}

bool
range_check_meets(RangeCheck *c, const Op *op)
{
	if (op->kind == OP_SHARD)
		return !tail_step_is_harmless(op->value.data[0]);
	return is_checked(c, op->key, op->kind == OP_DELETE_RANGE ? op->value : slice_of(NULL, 0));
}

Status
range_check_conflict(RangeCheck *c, RangeConflict kind)
{
	c->conflict = kind;
	return status_fail(ST_CONDITION_FAILED, "a range that the transaction read has changed");
}

/* ---- in the ring. These return NOT_FOUND if it no longer has that log, or if the generation has changed. */

/* Checks the operation at the log position `at`, whose header is `op`, for a conflict with the ranges. */
static Status
check_op(RangeCheck *c, uint32_t generation, const uint8_t *op, Lsn at)
{
	static PROCESS_LOCAL uint8_t keys[2 * INTERNAL_KEY_MAX];
	size_t len = op_header_key_length(op);
	size_t end_len = op_header_kind(op) == OP_DELETE_RANGE ? op_header_value_length(op) : 0;

	if (op_header_kind(op) == OP_CHECK || op_header_kind(op) == OP_OUTCOME_RECORD)
		return ST_OK;
	if (!wal_ring_fetch(generation, at + op_header_key_offset(op), keys, len + end_len))
		return ST_NOT_FOUND;
	return is_checked(c, slice_of(keys, len), slice_of(keys + len, end_len))
			   ? range_check_conflict(c, CONFLICT_WRITE)
			   : ST_OK;
}

/*
 * Checks a step of a move for a conflict. It is alone in its record with the keys that it copies, and no client is
 * served those yet.
 */
static Status
check_step(RangeCheck *c, uint32_t generation, const uint8_t *op, Lsn at)
{
	uint8_t step;

	if (!wal_ring_fetch(generation, at + op_header_key_offset(op) + op_header_key_length(op), &step, 1))
		return ST_NOT_FOUND;
	return tail_step_is_harmless(step) ? ST_OK : range_check_conflict(c, CONFLICT_OTHER);
}

static Status
check_record(RangeCheck *c, uint32_t generation, const WalHeader *record)
{
	Lsn at = record->lsn + WAL_HEADER_SIZE;

	for (uint32_t i = 0; i < record->count; i++) {
		uint8_t op[OP_HEADER_SIZE];

		if (!wal_ring_fetch(generation, at, op, sizeof op))
			return ST_NOT_FOUND;
		if (op_header_kind(op) == OP_SHARD)
			return check_step(c, generation, op, at);
		KV_TRY(check_op(c, generation, op, at));
		at += OP_HEADER_SIZE + op_header_rest(op);
	}
	return ST_OK;
}

static Status
check_ring(RangeCheck *c, uint32_t generation, Lsn until)
{
	while (c->checked < until) {
		WalHeader record;

		if (!wal_ring_fetch_header(generation, c->checked, &record))
			return ST_NOT_FOUND;
		KV_TRY(check_record(c, generation, &record));
		if (record.log_time > c->time_ms)
			c->time_ms = record.log_time;
		c->checked += wal_record_size(record.length - WAL_HEADER_SIZE);
	}
	return ST_OK;
}

/* ---- in the store */

static Status
check_range_deletions(RangeCheck *c, const Snapshot *s, const CheckedRange *r)
{
	SuperversionRanges deletions;
	Cover cover = { .to = r->first };

	superversion_ranges_view(&deletions, read_superversion(), s->at);
	while (cover.to.len > 0 && slice_cmp(cover.to, r->last) < 0)
		if (range_view_at(&deletions.base, cover.to, &cover) >= c->checked)
			return range_check_conflict(c, CONFLICT_WRITE);
	return ST_OK;
}

/*
 * Scans the store from *from on for changed keys in the ranges. Returns BUSY if the scan has reached its bound, and
 * *from is then where the next one begins.
 */
static Status
check_some_entries(RangeCheck *c, Snapshot *s, Buf *from, Slice last)
{
	Scan *scan;
	Entry e;
	Status st;

	KV_TRY(scan_open_changes(s, slice_buf(from), last, c->checked, &scan));
	kvstore_scan_keys_only(scan);
	do
		st = kvstore_scan_next(scan, &e);
	while (st == ST_OK && !is_checked(c, e.key, slice_of(NULL, 0)));
	if (st == ST_BUSY && buf_set(from, kvstore_scan_last(scan)) != ST_OK)
		st = ST_OUT_OF_MEMORY;
	kvstore_scan_close(scan);
	if (st == ST_OK)
		return range_check_conflict(c, CONFLICT_WRITE);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
check_stored_range(RangeCheck *c, Snapshot *s, const CheckedRange *r)
{
	Buf from = { 0 };
	Status st = buf_set(&from, r->first);

	if (st != ST_OK)
		return st;
	do {
		kvstore_renew_read(s);
		st = check_some_entries(c, s, &from, r->last);
	} while (st == ST_BUSY);
	buf_free(&from);
	return st == ST_OK ? check_range_deletions(c, s, r) : st;
}

static Status
check_store(RangeCheck *c, Snapshot *s)
{
	size_t n;
	const CheckedRange *r = range_check_ranges(c, &n);
	bool untouched;

	for (size_t i = 0; i < n; i++) {
		CheckedRange walked = r[i];

		/* Names may be in any slot. A range up to the end of a keyspace has been joined with those of names. */
		if (is_of_names(walked.first) && walked.last.data[0] == walked.first.data[0])
			walked.last = range_space_end(walked.first.data[0]);
		if (shard_is_hashed() && walked.last.data[0] != walked.first.data[0])
			walked.first.len = 1;
		KV_TRY(check_stored_range(c, s, &walked));
	}
	/* This comes last, because it also says whether compaction has kept the traces of all changes. */
	KV_TRY(kvstore_untouched(s, slice_of(SHARD_KEY, sizeof SHARD_KEY - 1), c->checked, &untouched));
	return untouched ? ST_OK : range_check_conflict(c, CONFLICT_OTHER);
}

Status
range_check_applied(RangeCheck *c, uint32_t generation)
{
	Status st = check_ring(c, generation, kvstore_applied());
	Snapshot s;
	uint64_t time_ms;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	if (st != ST_NOT_FOUND)
		return st;
	kvstore_begin_read(&s, 0);
	time_ms = s.log_time;
	st = check_store(c, &s);
	kvstore_end_read();
	KV_TRY(st);
	c->checked = s.at;
	c->time_ms = time_ms > c->time_ms ? time_ms : c->time_ms;
	return ST_OK;
}

/* ---- inserting */

/*
 * Chooses the record's log time, so that it is applied before the earliest deadline of what was read (rule X8). That
 * time stays below the deadline, so only other records can make a key expire first. Returns false if one has.
 */
static bool
choose_log_time(const RangeCheck *c, uint64_t *log_time)
{
	*log_time = logclock_now();
	if (c->deadline_ms == 0)
		return true;
	if (*log_time >= c->deadline_ms)
		*log_time = c->deadline_ms - 1;
	return c->time_ms < c->deadline_ms;
}

Status
range_check_validate(RangeCheck *c, uint32_t generation, Lsn *at, uint64_t *log_time)
{
	Status st = check_ring(c, generation, wal_inserted());

	if (wal_generation() != generation)
		return status_fail(ST_NOT_LEADER, "the log is closed to new writes");
	if (st == ST_NOT_FOUND || (st == ST_OK && !choose_log_time(c, log_time)))
		return range_check_conflict(c, CONFLICT_OTHER);
	*at = c->checked;
	return st;
}
