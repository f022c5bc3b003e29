/*
 * limit_growth.c - how much a record adds to a size limit. Backends on the leader.
 *
 * A *quota* limits the bytes under a key prefix by refusing writes. A full one must still accept a write that frees as
 * much as it adds, so it needs the net growth of a log record. A large collection is stored as a *head* under its key,
 * and *parts* under keys of their own.
 *
 * A record also frees what it does not name: the parts of a head that it replaces, the elements that it trims, and the
 * keys of a range. These are read only until they make up for what it adds, so a small write reads few of them.
 */
#include "common/integer.h"
#include "common/kv_assert.h"
#include "limit_internal.h"
#include "storage/kvstore.h"
#include "storage/op_effect.h"
#include "storage/prefetch.h"
#include "types/collection.h"

#define RENEW_OPS 1024

typedef struct Written {
	/* The entry's key, which must be the first field (common/key_table.h). */
	Slice key;
	uint64_t size;
	uint64_t old_generation, new_generation;
} Written;

typedef struct Tally {
	const SizeLimits *table;
	const SizeLimit *limit;
	Slice body;
	Growth growth;
	Snapshot snapshot;
	KeyTable written;
	Trash trash; /* The trimmed elements that the record lists. */
	PartSum freed;
	uint32_t groups;
	Buf first, scratch; /* `first` is the record's first key in the limit. */
} Tally;

static uint64_t
size_after(const SizeLimit *l, const Op *op)
{
	if (op->kind == OP_INCR)
		return limit_size_of(op->key, INTEGER_TEXT_MAX);
	return op->kind == OP_PUT ? limit_size_of_value(l, op->key, op->value, (op->flags & OP_TYPED) != 0) : 0;
}

bool
limit_is_guard(const Op *op, OpKind kind)
{
	PartKey part;

	return op->kind == kind && is_parts_keyspace(op->key.data[0]) && part_key_parse(op->key, &part) &&
		   part.kind == PART_LEASE;
}

/* Adds the size of a staged build, which is the value of its guard key, to *bytes. REQUIRES an open read. */
static Status
add_staged(Snapshot *s, Slice guard, uint64_t *bytes)
{
	Entry e;
	Status st = kvstore_get(s, guard, &e);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (st == ST_OK && e.value.len == sizeof *bytes)
		*bytes += get_u64(e.value.data);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
limit_add_at_most(const Op *op, uint64_t *bytes)
{
	Snapshot s;
	Status st;

	*bytes += size_after(NULL, op);
	if (!limit_is_guard(op, OP_DELETE))
		return ST_OK;
	kvstore_begin_read(&s, 0);
	st = add_staged(&s, op->key, bytes);
	kvstore_end_read();
	return st;
}

/* Starts the disk reads for the keys of the operations that are left. */
static void
prefetch_rest(Reader rest, Lsn at)
{
	Prefetch p = { 0 };
	Op op;

	while (reader_left(&rest) > 0 && op_decode(&rest, &op) == ST_OK && prefetch_add(&p, op.key, false))
		continue;
	kvstore_prefetch(&p, at);
}

static Status
each_op(Tally *t, Status (*visit)(Tally *t, const Op *op))
{
	Reader r = reader_of(t->body.data, t->body.len);
	Op op;

	for (uint32_t n = 1; reader_left(&r) > 0 && !part_sum_has_enough(&t->freed); n++) {
		KV_TRY(op_decode(&r, &op));
		KV_TRY(visit(t, &op));
		if (prefetch_is_due())
			prefetch_rest(r, t->snapshot.at);
		if (n % RENEW_OPS == 0)
			kvstore_renew_read(&t->snapshot);
	}
	return ST_OK;
}

/* ---- what the record names */

static Status
record_trash(Tally *t, const Op *op)
{
	return op->kind == OP_PUT ? trash_record(&t->trash, op->key, op->value) : ST_OK;
}

static Status
read_old(Tally *t, Written *w)
{
	Entry old;
	Status st = kvstore_peek(&t->snapshot, w->key, &old);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	old.key = w->key;
	KV_TRY(limit_size_of_entry(t->limit, &old, &w->size));
	KV_TRY(limit_generation_of(&old, &w->old_generation));
	w->new_generation = w->old_generation;
	return ST_OK;
}

/*
 * Adds one write to the record's growth. An increment of an existing key counts as no growth, so it is always allowed.
 */
static Status
add_write(Tally *t, const Op *op)
{
	uint64_t size = trash_has(&t->trash, op->key) ? 0 : size_after(t->limit, op);
	size_t known = t->written.n;
	Written *w = key_table_entry(&t->written, op->key);
	Head head;

	if (w == NULL)
		return ST_OUT_OF_MEMORY;
	if (limit_is_guard(op, OP_DELETE))
		KV_TRY(add_staged(&t->snapshot, op->key, &size));
	else if (t->written.n > known)
		KV_TRY(read_old(t, w));
	t->growth.creates |= w->size == 0 && op->kind != OP_DELETE && !is_parts_keyspace(op->key.data[0]);
	if (op->kind == OP_INCR && w->size > 0)
		return ST_OK;
	t->growth.net += (int64_t) size - (int64_t) w->size;
	t->growth.gross += size > w->size ? size - w->size : 0;
	w->size = size;
	w->new_generation = 0;
	if (op->kind == OP_PUT && (op->flags & OP_TYPED) != 0 && head_decode(op->value, &head) == ST_OK)
		w->new_generation = head.generation;
	return ST_OK;
}

static Status
add_op(Tally *t, const Op *op)
{
	const SizeLimit *l;
	Slice head;

	t->groups += t->groups == 0 || (op->flags & OP_GROUPED) == 0;
	if (op->kind != OP_PUT && op->kind != OP_DELETE && op->kind != OP_INCR)
		return ST_OK;
	KV_TRY(limit_of_key(t->table, op->key, &t->scratch, &head, &l));
	if (l != t->limit)
		return ST_OK;
	if (t->first.len == 0)
		KV_TRY(buf_set(&t->first, head));
	t->growth.alone &= slice_eq(head, slice_buf(&t->first));
	return add_write(t, op);
}

/* ---- what it frees besides */

static Status
free_key(Tally *t, Slice key)
{
	const SizeLimit *l;
	Slice head;
	Written *w;

	KV_TRY(limit_of_key(t->table, key, &t->scratch, &head, &l));
	if (l != t->limit || key_table_find(&t->written, key) != NULL)
		return ST_OK;
	w = key_table_entry(&t->written, key);
	if (w == NULL)
		return ST_OUT_OF_MEMORY;
	KV_TRY(read_old(t, w));
	w->new_generation = 0;
	t->freed.bytes += w->size;
	t->growth.alone = false;
	return ST_OK;
}

/*
 * Counts what a range deletion frees. The range may have any number of keys of other limits, so only its first
 * SCAN_KEYS_MAX keys make room.
 */
static Status
free_range(Tally *t, const Op *op)
{
	Status st = ST_OK;
	Scan *scan;
	Entry e;

	KV_TRY(scan_open_readable(&t->snapshot, op->key, op->value, false, &scan));
	scan_bound(scan, SCAN_KEYS_MAX, UINT32_MAX);
	while (st == ST_OK && !part_sum_has_enough(&t->freed) && (st = kvstore_scan_next(scan, &e)) == ST_OK)
		st = free_key(t, e.key);
	kvstore_scan_close(scan);
	return st == ST_NOT_FOUND || st == ST_BUSY ? ST_OK : st;
}

static Status
free_by_op(Tally *t, const Op *op)
{
	PartKey part;
	TrashRun run;

	if (op->kind == OP_DELETE_RANGE && op->key.data[0] == t->limit->space)
		return free_range(t, op);
	if (op->kind == OP_PUT && part_key_parse(op->key, &part) && trash_decode(&part, op->value, &run) &&
		key_table_find(&t->written, op->key) != NULL)
		return part_sum_add_run(&t->freed, part.prefix, run);
	return ST_OK;
}

static Status
subtract_freed(Tally *t)
{
	t->freed = (PartSum){ t->limit, &t->snapshot, (uint64_t) t->growth.net, .except = &t->written };
	KV_TRY(each_op(t, free_by_op));
	for (size_t i = 0; i < t->written.n && !part_sum_has_enough(&t->freed); i++) {
		const Written *w = key_table_at(&t->written, i);

		if (w->old_generation != w->new_generation)
			KV_TRY(part_sum_add_generation(&t->freed, w->key, w->old_generation));
	}
	t->growth.net -= (int64_t) t->freed.bytes;
	return ST_OK;
}

static Status
tally(Tally *t, bool divisible)
{
	if (!divisible)
		KV_TRY(each_op(t, record_trash));
	KV_TRY(each_op(t, add_op));
	t->growth.alone &= t->groups <= 1;
	if (divisible)
		t->growth.net = (int64_t) t->growth.gross;
	return !divisible && t->growth.net > 0 ? subtract_freed(t) : ST_OK;
}

Status
limit_find_growth(const SizeLimits *table, const SizeLimit *l, Slice body, bool divisible, Growth *out)
{
	Tally t = { table, l, body, .growth.alone = true, .written.entry_size = sizeof(Written) };
	Status st;

	kvstore_begin_read(&t.snapshot, 0);
	t.snapshot.log_time = kvstore_clock();
	st = tally(&t, divisible);
	kvstore_end_read();
	*out = t.growth;
	key_table_free(&t.written);
	trash_free(&t.trash);
	part_sum_free(&t.freed);
	buf_free(&t.first);
	buf_free(&t.scratch);
	return st;
}
