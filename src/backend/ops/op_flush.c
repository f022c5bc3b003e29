/*
 * op_flush.c - deletes all keys of a database but those of locks (backend/flush.h). Runs in a backend on the leader.
 *
 * A lock has a key for its holder and each waiter: a string in database 0 that is named "lock:{NAME}/..." and is
 * attached to a lease. Only such keys are spared, so the locks of etcd's API, which have other names, are not. If
 * FLUSHDB deleted a holder's key, a second client could take the lock while the first still relies on it. So the flush
 * writes range tombstones around the *spans* of keys that contain locks, and deletes the other keys within a span one
 * by one.
 *
 * If keys are stored by name, all locks lie in one span. If they are stored by hash slot, each slot with a lock has a
 * span. A log record takes only so many range tombstones, so the nearest spans may have to be joined. If the single
 * deletions then do not fit either, the flush takes several *steps*, each of which empties some slots.
 */
#include "backend/flush.h"

#include "backend/shards.h"
#include "backend/work.h"
#include "common/kv_assert.h"
#include "common/lock_key.h"
#include "ipc/scaled_bound.h"
#include "ops_internal.h"
#include "storage/lease.h"
#include "storage/range.h"
#include "txn_view.h"

/* The first key name after those of all locks. */
#define LOCK_KEY_END "lock:|"
/*
 * The most spans of lock keys that a flush leaves out. Each splits a range deletion in two, and each of the 16
 * databases may need two range deletions already.
 */
#define SPANS_MAX (KV_BATCH_RANGES_MAX / 2)
#define SINGLY_MAX scaled_bound(KV_BATCH_OPS_MAX - KV_BATCH_RANGES_MAX)

/* The first and the last hash slot of a span that contains locks. Both are 0 if keys are not hashed. */
typedef struct Span {
	uint16_t first, last;
} Span;

typedef struct Flush {
	Client *client;
	/* The hash slots [from, to) that one step flushes. If `to` is 0, the flush is done in one piece. */
	uint32_t from, to;
	/* The spans that contain locks, in ascending order. */
	Span span[SPANS_MAX + 1];
	int spans;
	/* How many keys within the spans were deleted one by one. */
	uint32_t deleted;
	/* What is still to be flushed of one of this shard's ranges. */
	Buf first, last;
	/* The bounds of the present span. */
	Buf start, end;
	/* The keys that a scan has found, each preceded by its length. */
	Buf keys;
	LeaseWalk index;
} Flush;

static bool
names_lock(Slice key)
{
	Slice name;

	return key.data[0] == KEYSPACE_USER && lock_key_name(op_key_given(key), &name);
}

bool
flush_spares(const Entry *e)
{
	return entry_lease(e) != 0 && !e->typed && names_lock(e->key);
}

/* ---- finding the spans */

static void
join_nearest_spans(Flush *f)
{
	Span *nearest = f->span, *last = &f->span[--f->spans];

	for (Span *s = f->span; s < last; s++)
		if (s[1].first - s->last < nearest[1].first - nearest->last)
			nearest = s;
	nearest[1].first = nearest->first;
	memmove(nearest, nearest + 1, (size_t) (last - nearest) * sizeof *last);
}

static void
add_span(Flush *f, uint16_t slot)
{
	int at = 0;

	if (f->to != 0 && (slot < f->from || slot >= f->to))
		return;
	while (at < f->spans && f->span[at].last < slot)
		at++;
	if (at < f->spans && f->span[at].first <= slot)
		return;
	memmove(f->span + at + 1, f->span + at, (size_t) (f->spans++ - at) * sizeof *f->span);
	f->span[at] = (Span){ slot, slot };
	if (f->spans > SPANS_MAX)
		join_nearest_spans(f);
}

/* A LeaseWalkVisit that adds a span for each key of a lock. */
static Status
add_leased_key(void *arg, const Entry *index, bool *stop)
{
	Flush *f = arg;
	Slice key = slice_of(index->key.data + LEASE_KEY_SIZE, index->key.len - LEASE_KEY_SIZE);
	Entry e;
	Status st = names_lock(key) ? lease_indexed_entry(&f->client->snapshot, index->key, &e) : ST_NOT_FOUND;

	*stop = false;
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	add_span(f, shard_is_hashed() ? (uint16_t) (key.data[1] << 8 | key.data[2]) : 0);
	return ST_OK;
}

static Status
set_name_bound(Buf *bound, const char *name)
{
	buf_clear(bound);
	return buf_printf(bound, "%c%s%s", KEYSPACE_USER, shard_is_hashed() ? RANGE_NAMES_SLOT : "", name);
}

/*
 * Finds the spans of locks in the index of the leases, which is much shorter than the database. A lock that is taken
 * meanwhile is a conflict (rule X7).
 */
static Status
find_spans(Flush *f)
{
	Client *c = f->client;
	uint64_t since_ns = 0;

	KV_TRY(txn_leave_tail(c->txn));
	KV_TRY(set_name_bound(&f->start, LOCK_KEY_START));
	KV_TRY(set_name_bound(&f->end, LOCK_KEY_END));
	KV_TRY(range_check_add(c->walked, slice_buf(&f->start), slice_buf(&f->end), false));
	KV_TRY(lease_walk_index(&f->index));
	while (!f->index.done) {
		KV_TRY(lease_walk_on(&f->index, &c->snapshot, add_leased_key, f));
		KV_TRY(work_next_walk(c, &since_ns));
	}
	return ST_OK;
}

/* Narrows [first, last) to what lies within [start, end). */
static Status
narrow_range(Buf *first, Buf *last, const Buf *start, const Buf *end)
{
	if (slice_cmp(slice_buf(first), slice_buf(start)) < 0)
		KV_TRY(buf_set(first, slice_buf(start)));
	return slice_cmp(slice_buf(last), slice_buf(end)) > 0 ? buf_set(last, slice_buf(end)) : ST_OK;
}

static Status
set_span_bound(Buf *bound, uint16_t slot, const char *name)
{
	if (!shard_is_hashed())
		return set_name_bound(bound, name);
	KV_TRY(op_slot_start(bound, KEYSPACE_USER, slot));
	return buf_append_slice(bound, slice_str(name));
}

/* Sets `start` and `end` to the part of a span that lies between `first` and `last`. */
static Status
bound_span(Flush *f, Span span)
{
	KV_TRY(set_span_bound(&f->start, span.first, LOCK_KEY_START));
	KV_TRY(set_span_bound(&f->end, span.last, LOCK_KEY_END));
	return narrow_range(&f->start, &f->end, &f->first, &f->last);
}

/* ---- deleting */

/* A ScanVisit that collects the keys to delete, which are all but those of locks. */
static Status
collect_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	Flush *f = arg;
	uint8_t len[4];

	*stop = false;
	if (flush_spares(e))
		return ST_OK;
	if (++f->deleted > SINGLY_MAX)
		return txn_break(
			c->txn,
			status_fail(ST_BATCH_TOO_LARGE,
						"too many keys lie between the locks that a flush has to keep, so nothing was done. "
						"Flush outside of MULTI and scripts, or release locks first: see kvctl lock --list"));
	put_u32(len, (uint32_t) e->key.len);
	KV_TRY(buf_append(&f->keys, len, sizeof len));
	return buf_append_slice(&f->keys, e->key);
}

static Status
delete_within_span(Flush *f)
{
	Client *c = f->client;
	KeyRange range = { .sort_keys = true, .own = true, .skips_audit = true };
	uint64_t since_ns = 0;
	ScanEnd end;

	range.end = op_sort_key(slice_buf(&f->end));
	range.unbounded = f->end.data[0] != KEYSPACE_USER;
	txn_allow_any_slot(c->txn);
	do {
		range.start = op_sort_key(slice_buf(&f->start));
		buf_clear(&f->keys);
		KV_TRY(op_scan(c, &range, false, true, collect_key, f, &end));
		if (end == SCAN_PAUSED) {
			f->start.len = 1;
			KV_TRY(buf_append_slice(&f->start, slice_buf(&c->key)));
			range.after_start = true;
		}
		for (Reader r = reader_of(f->keys.data, f->keys.len); reader_left(&r) > 0;)
			KV_TRY(txn_delete(txn_with_cause(c->txn, CAUSE_SILENT), read_bytes(&r, read_u32(&r))));
		KV_TRY(work_next_walk(c, &since_ns));
	} while (end == SCAN_PAUSED);
	return ST_OK;
}

static Status
delete_up_to(const Flush *f, const Buf *end)
{
	if (slice_cmp(slice_buf(&f->first), slice_buf(end)) >= 0)
		return ST_OK;
	return txn_delete_range(txn_with_cause(f->client->txn, CAUSE_SILENT), slice_buf(&f->first),
							slice_buf(end));
}

static Status
delete_around_spans(Flush *f)
{
	for (int i = 0; i < f->spans; i++) {
		KV_TRY(bound_span(f, f->span[i]));
		if (slice_cmp(slice_buf(&f->start), slice_buf(&f->end)) >= 0)
			continue;
		KV_TRY(delete_up_to(f, &f->start));
		KV_TRY(delete_within_span(f));
		KV_TRY(buf_set(&f->first, slice_buf(&f->end)));
	}
	return delete_up_to(f, &f->last);
}

bool
flush_may_use_ranges(void)
{
	return kvstore_admit_ranges(kvstore_ranges_max() / 8 * 5, kvstore_range_bytes_max() / 8 * 5) == ST_OK;
}

/*
 * Flushes the slots of one step. Thousands of locks would use up the store's range deletions. So once those run short,
 * keys are deleted one by one, unless the step has only one slot.
 */
static Status
delete_step(Flush *f)
{
	KV_TRY(op_slot_start(&f->start, KEYSPACE_USER, f->from));
	KV_TRY(op_slot_start(&f->end, KEYSPACE_USER, f->to));
	KV_TRY(narrow_range(&f->first, &f->last, &f->start, &f->end));
	if (slice_cmp(slice_buf(&f->first), slice_buf(&f->last)) >= 0)
		return ST_OK;
	if (f->to - f->from == 1 || flush_may_use_ranges())
		return delete_around_spans(f);
	KV_TRY(narrow_range(&f->start, &f->end, &f->first, &f->last));
	return delete_within_span(f);
}

static Status
flush_space(Client *c, uint8_t space, uint32_t from, uint32_t to)
{
	Flush f = { .client = c, .from = from, .to = to };
	/* A range that this shard is getting back from other shards would bring keys back after the flush. */
	Status st = shard_check_whole();
	uint32_t next = 0;
	bool found = true;

	if (st == ST_OK && space == KEYSPACE_USER)
		st = find_spans(&f);
	while (st == ST_OK && found) {
		st = op_next_own(c, space, &next, &f.first, &f.last, &found);
		if (st == ST_OK && found)
			st = to != 0 ? delete_step(&f) : delete_around_spans(&f);
	}
	lease_walk_free(&f.index);
	buf_free(&f.first);
	buf_free(&f.last);
	buf_free(&f.start);
	buf_free(&f.end);
	buf_free(&f.keys);
	return st;
}

Status
flush_by_ranges(Client *c, uint8_t space)
{
	KV_DEBUG_ASSERT(c->txn != NULL);
	return flush_space(c, space, 0, 0);
}

Status
flush_slots(Client *c, uint32_t from, uint32_t to)
{
	KV_DEBUG_ASSERT(shard_is_hashed());
	return flush_space(c, KEYSPACE_USER, from, to);
}
