/*
 * limit_parts.c - sums the live parts of a collection, or the elements that a trim removes. Backends and the reaper.
 */
#include "ipc/scaled_bound.h"
#include "limit_internal.h"
#include "storage/chunks.h"
#include "types/collection.h"

/* One scan looks at so many parts. */
#define SUM_PARTS_MAX 262144

uint64_t
limit_size_of_value(Slice key, Slice value, bool typed)
{
	return limit_size_of(key, typed && head_is_of_chunks(value) ? 0 : value.len);
}

Status
limit_size_of_entry(Entry *e, uint64_t *bytes)
{
	Status st = chunks_complete_head(e->key, e);

	*bytes = limit_size_of_value(e->key, e->value, e->typed);
	return st == ST_CORRUPT ? ST_OK : st;
}

Status
limit_generation_of(Entry *e, uint64_t *generation)
{
	Status st = kvstore_complete_head(e);
	Head head;

	*generation = st == ST_OK && e->typed && head_decode(e->value, &head) == ST_OK ? head.generation : 0;
	return st == ST_CORRUPT ? ST_OK : st;
}

/* Moves sum->from on. BUSY: parts are left. */
static Status
add_some(PartSum *sum)
{
	Status st = ST_OK;
	Scan *scan;
	Entry e;

	KV_TRY(scan_open_readable(sum->snapshot, slice_buf(&sum->from), slice_buf(&sum->end), false, &scan));
	scan_bound(scan, (uint32_t) scaled_bound(SUM_PARTS_MAX), UINT32_MAX);
	while (!part_sum_has_enough(sum) && (st = kvstore_scan_next(scan, &e)) == ST_OK)
		if (!trash_has(&sum->trash, e.key) &&
			(sum->except == NULL || key_table_find(sum->except, e.key) == NULL))
			sum->bytes += limit_size_of_part(&e);
	if (st == ST_BUSY && buf_set_next(&sum->from, kvstore_scan_last(scan)) != ST_OK)
		st = ST_OUT_OF_MEMORY;
	kvstore_scan_close(scan);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
add_range(PartSum *sum)
{
	Status st;

	if (sum->below.len > 0 && slice_cmp(sum->below, slice_buf(&sum->end)) < 0)
		KV_TRY(buf_set(&sum->end, sum->below));
	if (slice_cmp(slice_buf(&sum->from), slice_buf(&sum->end)) >= 0)
		return ST_OK;
	while ((st = add_some(sum)) == ST_BUSY && sum->enough != 0)
		kvstore_renew_read(sum->snapshot);
	return st;
}

Status
part_sum_add_generation(PartSum *sum, Slice key, uint64_t generation)
{
	bool unbounded;

	if (generation == 0)
		return ST_OK;
	KV_TRY(twin_prefix(key, generation, &sum->from));
	KV_TRY(slice_prefix_end(slice_buf(&sum->from), &sum->end, &unbounded));
	KV_TRY(trash_load(&sum->trash, sum->snapshot, slice_buf(&sum->from)));
	return add_range(sum);
}

Status
part_sum_add_run(PartSum *sum, Slice prefix, TrashRun run)
{
	KV_TRY(trash_bounds(prefix, run, &sum->from, &sum->end));
	return add_range(sum);
}

void
part_sum_free(PartSum *sum)
{
	trash_free(&sum->trash);
	buf_free(&sum->from);
	buf_free(&sum->end);
}
