/*
 * trash.c - reads trash parts, and tells which elements they name (storage/trash.h). Any process runs it.
 *
 * A long list or stream stores each element as a numbered entry, a *part*. Deleting them one by one would make a large
 * trim slow. So it writes a *trash part* instead, an entry with a range (*run*) of their numbers. They stay stored
 * until sweeper.c deletes them, but must not count as live data.
 */
#include "storage/trash.h"

#include "common/kv_assert.h"
#include "kvstore_internal.h"
#include "storage/kvstore.h"

typedef struct GenerationTrash {
	/* The generation's key prefix, which must be the first field (common/key_table.h). */
	Slice prefix;
	ARRAY_OF(TrashRun) runs; /* The runs are ascending, and never overlap. */
} GenerationTrash;

bool
trash_decode(const PartKey *part, Slice value, TrashRun *out)
{
	if (part->kind != PART_TRASH || part->name.len != PART_NUMBER_SIZE || value.len == 0)
		return false;
	out->first = part_number_of(part->name.data);
	return get_varint(value.data, value.data + value.len, &out->count) != NULL;
}

Status
trash_read(Snapshot *s, Slice key, TrashRun *out)
{
	PartKey part;
	Entry e;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	KV_TRY(kvstore_get(s, key, &e));
	return part_key_parse(key, &part) && trash_decode(&part, e.value, out) ? ST_OK : ST_NOT_FOUND;
}

Status
trash_bounds(Slice prefix, TrashRun run, Buf *start, Buf *end)
{
	uint8_t number[PART_NUMBER_SIZE];

	KV_TRY(part_key_make(prefix, PART_ELEMENT, part_number(run.first, number), start));
	return part_key_make(prefix, PART_ELEMENT, part_number(run.first + run.count, number), end);
}

static TrashRun *
runs_of(const GenerationTrash *g)
{
	return g->runs.items;
}

/* Returns how many runs begin at or below this element number. */
static size_t
runs_up_to(const GenerationTrash *g, uint64_t number)
{
	size_t low = 0, high = ARRAY_COUNT(g->runs);

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (runs_of(g)[middle].first <= number)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static Status
add_run(GenerationTrash *g, TrashRun run)
{
	size_t at = runs_up_to(g, run.first), after = g->runs.buf.len - at * sizeof run;

	KV_TRY(buf_append(&g->runs.buf, &run, sizeof run));
	memmove(runs_of(g) + at + 1, runs_of(g) + at, after);
	runs_of(g)[at] = run;
	return ST_OK;
}

static GenerationTrash *
generation_of(Trash *t, Slice prefix)
{
	t->generations.entry_size = sizeof(GenerationTrash);
	return key_table_entry(&t->generations, prefix);
}

Status
trash_record(Trash *t, Slice key, Slice value)
{
	GenerationTrash *g;
	PartKey part;
	TrashRun run;

	if (!is_parts_keyspace(key.data[0]) || !part_key_parse(key, &part) || !trash_decode(&part, value, &run))
		return ST_OK;
	g = generation_of(t, part.prefix);
	return g != NULL ? add_run(g, run) : ST_OUT_OF_MEMORY;
}

static Status
load_runs(GenerationTrash *g, Snapshot *s, Buf *start, Buf *end)
{
	bool unbounded;
	TrashRun run;
	Scan *scan;
	Entry e;
	Status st;

	KV_TRY(part_key_make(g->prefix, PART_TRASH, slice_of(NULL, 0), start));
	KV_TRY(slice_prefix_end(slice_buf(start), end, &unbounded));
	KV_TRY(scan_open_readable(s, slice_buf(start), slice_buf(end), false, &scan));
	scan_bound(scan, UINT32_MAX, UINT32_MAX);
	while ((st = kvstore_scan_next(scan, &e)) == ST_OK) {
		st = trash_read(s, e.key, &run);
		if (st == ST_OK)
			st = add_run(g, run);
		if (st != ST_OK && st != ST_NOT_FOUND && st != ST_CORRUPT)
			break;
	}
	kvstore_scan_close(scan);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
trash_load(Trash *t, Snapshot *s, Slice prefix)
{
	size_t known = t->generations.n;
	GenerationTrash *g = generation_of(t, prefix);
	Buf start = { 0 }, end = { 0 };
	Status st;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (g == NULL)
		return ST_OUT_OF_MEMORY;
	if (t->generations.n == known)
		return ST_OK;
	st = load_runs(g, s, &start, &end);
	buf_free(&start);
	buf_free(&end);
	return st;
}

bool
trash_has(const Trash *t, Slice key)
{
	const GenerationTrash *g;
	uint64_t number;
	PartKey part;
	size_t n;

	if (!is_parts_keyspace(key.data[0]) || !part_key_parse(key, &part))
		return false;
	if (part.kind != PART_ELEMENT || part.name.len != PART_NUMBER_SIZE || t->generations.n == 0)
		return part.kind == PART_TRASH;
	g = key_table_find(&t->generations, part.prefix);
	number = part_number_of(part.name.data);
	n = g != NULL ? runs_up_to(g, number) : 0;
	return n > 0 && number - runs_of(g)[n - 1].first < runs_of(g)[n - 1].count;
}

void
trash_free(Trash *t)
{
	for (size_t i = 0; i < t->generations.n; i++)
		buf_free(&((GenerationTrash *) key_table_at(&t->generations, i))->runs.buf);
	key_table_free(&t->generations);
}
