/*
 * usage.c - sums the sizes of keys by their groups, and finds the largest keys (backend/usage.h).
 */
#include "backend/usage.h"

#include <stdlib.h>

#include "backend/collection.h"
#include "backend/ops.h"
#include "backend/permissions.h"
#include "backend/work.h"
#include "port/clock.h"
#include "storage/chunks.h"
#include "types/chunk_head.h"

/* With hashed keys, a group may be dropped and come again. That needs more groups than this, and so small ones. */
#define GROUPS_KEPT 16384

typedef struct Walk {
	Usage *usage;
	uint8_t database;
	size_t prefix_len;
	/* A key with fewer bytes is not among the largest. */
	uint64_t least_bytes;
	uint64_t now_ms;
	/* The group of the last key, with the sums of its run of keys, which the table does not have yet. */
	Buf group;
	uint64_t run_keys, run_bytes;
	Buf name;
	/* A collection with parts, which is sampled when the scan has ended. The key is empty if there is none. */
	Buf large_key, large_head;
} Walk;

Usage
usage_begin(size_t most)
{
	return (Usage){ .groups = { .rows.entry_size = sizeof(UsageRow), .kept = GROUPS_KEPT },
					.keys = { .rows.entry_size = sizeof(UsageRow), .kept = most } };
}

void
usage_free(Usage *u)
{
	key_table_free(&u->groups.rows);
	key_table_free(&u->keys.rows);
}

static int
largest_first(const void *a, const void *b)
{
	const UsageRow *x = a, *y = b;

	if (x->bytes != y->bytes)
		return x->bytes > y->bytes ? -1 : 1;
	return slice_cmp(x->name, y->name);
}

void
usage_sort(UsageTable *t)
{
	if (t->rows.n > 0)
		qsort(key_table_at(&t->rows, 0), t->rows.n, sizeof(UsageRow), largest_first);
}

static Status
put_row(KeyTable *rows, Slice name, uint64_t keys, uint64_t bytes)
{
	UsageRow *row = key_table_entry(rows, name);

	if (row == NULL)
		return ST_OUT_OF_MEMORY;
	row->keys += keys;
	row->bytes += bytes;
	return ST_OK;
}

/* The rows that stay are in order afterwards. */
static Status
cut_back(UsageTable *t)
{
	KeyTable kept = { .entry_size = sizeof(UsageRow) };
	Status st = ST_OK;

	usage_sort(t);
	for (size_t i = 0; i < t->kept && st == ST_OK; i++) {
		const UsageRow *row = key_table_at(&t->rows, i);

		st = put_row(&kept, row->name, row->keys, row->bytes);
	}
	key_table_free(&t->rows);
	t->rows = kept;
	return st;
}

Status
usage_add(UsageTable *t, Slice name, uint64_t keys, uint64_t bytes)
{
	KV_TRY(put_row(&t->rows, name, keys, bytes));
	return t->rows.n < 2 * t->kept ? ST_OK : cut_back(t);
}

/* ---- the walk */

static Status
end_run(Walk *w)
{
	if (w->run_keys == 0)
		return ST_OK;
	KV_TRY(usage_add(&w->usage->groups, slice_buf(&w->group), w->run_keys, w->run_bytes));
	w->usage->total_keys += w->run_keys;
	w->usage->total_bytes += w->run_bytes;
	w->run_keys = w->run_bytes = 0;
	return ST_OK;
}

static Status
set_name(Buf *out, uint8_t database, Slice name)
{
	KV_TRY(buf_set(out, slice_of(&database, 1)));
	return buf_append_slice(out, name);
}

static Slice
group_of(Slice key, size_t prefix_len)
{
	for (size_t i = prefix_len; i < key.len; i++)
		if (key.data[i] == ':' || key.data[i] == '/')
			return slice_of(key.data, i + 1);
	return slice_of(key.data, prefix_len);
}

static Status
add_key(Walk *w, Slice internal_key, uint64_t value_bytes)
{
	UsageTable *keys = &w->usage->keys;
	Slice key = op_key_at_sort_key(op_sort_key(internal_key)), group = group_of(key, w->prefix_len);
	uint64_t bytes = key.len + value_bytes;
	size_t before = keys->rows.n;

	if (w->group.len == 0 || !slice_eq(group, slice_after(slice_buf(&w->group), 1))) {
		KV_TRY(end_run(w));
		KV_TRY(set_name(&w->group, w->database, group));
	}
	w->run_keys++;
	w->run_bytes += bytes;
	if (bytes <= w->least_bytes)
		return ST_OK;
	KV_TRY(set_name(&w->name, w->database, key));
	KV_TRY(usage_add(keys, slice_buf(&w->name), 1, bytes));
	if (keys->rows.n <= before)
		w->least_bytes = ((const UsageRow *) key_table_at(&keys->rows, keys->rows.n - 1))->bytes;
	return ST_OK;
}

/* A ScanVisit. It stops the scan at a collection with parts, because reading those may renew the read. */
static Status
count_key(Client *c, void *arg, const Entry *e, bool *stop)
{
	Walk *w = arg;
	ChunkHead chunks;
	Head head;

	(void) c;
	*stop = false;
	/* This read does not advance log time, so expiry goes by the clock. */
	if (e->expire_ms != 0 && e->expire_ms <= w->now_ms)
		return ST_OK;
	if (!e->typed)
		return add_key(w, e->key, e->value.len);
	if (entry_is_chunked(e)) {
		KV_TRY(chunk_head_decode(e->value, &chunks));
		return add_key(w, e->key, chunks.length);
	}
	KV_TRY(head_decode(e->value, &head));
	if (head.generation == 0)
		return add_key(w, e->key, e->value.len);
	*stop = true;
	KV_TRY(buf_set(&w->large_head, e->value));
	return buf_set(&w->large_key, e->key);
}

/* The store's estimate of a range would spread the large values of a table evenly over all its keys. */
static Status
count_large_collection(Client *c, Walk *w)
{
	const Entry e = {
		.key = slice_buf(&w->large_key), .value = slice_buf(&w->large_head), .kind = ENTRY_PUT, .typed = true
	};
	uint64_t parts;

	if (e.key.len == 0)
		return ST_OK;
	buf_clear(&w->large_key);
	KV_TRY(op_parts_bytes_of_head(c, &e, &parts));
	return add_key(w, e.key, e.value.len + parts);
}

static Status
walk_range(Client *c, KeyRange range, uint64_t until_ns, Buf *from, Walk *w)
{
	ScanEnd end;

	for (;;) {
		KV_TRY(op_scan(c, &range, false, true, count_key, w, &end));
		KV_TRY(
			buf_set(from, end == SCAN_STOPPED ? op_sort_key(slice_buf(&w->large_key)) : slice_buf(&c->key)));
		KV_TRY(count_large_collection(c, w));
		if (end == SCAN_DONE)
			return ST_OK;
		if (clock_mono_ns() >= until_ns)
			return ST_TIMEOUT;
		range.from = slice_buf(from);
		range.after_from = range.skips_audit = true;
		KV_TRY(work_go_on(c, WORK_STEP));
	}
}

/* Walks each part of `all` that the client may read. One scan of several parts would need ordered keys. */
static Status
walk_readable(Client *c, KeyRange all, uint64_t until_ns, Buf *from, Walk *w)
{
	Buf start = { 0 }, end = { 0 };
	KeyRange part = all;
	bool found = true;
	Status st = buf_set(&start, all.start);

	part.unbounded = false;
	while (st == ST_OK && !part.unbounded) {
		st = permissions_next_span(&start, all.end, all.unbounded, &end, &part.unbounded, &found);
		if (st != ST_OK || !found)
			break;
		part.start = slice_buf(&start);
		part.end = part.unbounded ? slice_of(NULL, 0) : slice_buf(&end);
		st = walk_range(c, part, until_ns, from, w);
		if (st == ST_OK)
			st = buf_set(&start, part.end);
	}
	buf_free(&start);
	buf_free(&end);
	return st;
}

Status
usage_walk(Client *c, int database, Slice prefix, uint64_t until_ns, Usage *u)
{
	Walk w = {
		.usage = u, .database = (uint8_t) database, .prefix_len = prefix.len, .now_ms = kvstore_clock()
	};
	KeyRange range = {
		.start = prefix, .space = (uint8_t) (KEYSPACE_USER + database), .own = true, .heads = true
	};
	Buf end = { 0 }, from = { 0 };
	Status st = slice_prefix_end(prefix, &end, &range.unbounded), ended;

	range.end = slice_buf(&end);
	if (st == ST_OK && (my_client->permissions.all & PERM_READ) != 0)
		st = walk_range(c, range, until_ns, &from, &w);
	else if (st == ST_OK)
		st = walk_readable(c, range, until_ns, &from, &w);
	ended = end_run(&w);
	buf_free(&end);
	buf_free(&from);
	buf_free(&w.group);
	buf_free(&w.name);
	buf_free(&w.large_key);
	buf_free(&w.large_head);
	return ended != ST_OK ? ended : st;
}
