/*
 * limit_parts.c - how many bytes an entry or a collection counts towards a cache or a quota.
 *
 * Both limit the bytes under a key prefix. A quota protects the disk, so it counts stored bytes. A cache may instead
 * count what Redis would need, so that a limit that was chosen for Redis still holds as many keys.
 *
 * The elements of a large collection are separate entries, its *parts*. A write that replaces or trims a collection
 * frees parts without naming them, so this file also sums those by a scan. Backends and the clean-up process run it.
 */
#include "common/config.h"
#include "ipc/scaled_bound.h"
#include "limit_internal.h"
#include "storage/chunks.h"
#include "types/collection.h"
#include "types/redis_size.h"

/* The most parts that one scan looks at. */
#define SUM_PARTS_MAX 262144

/*
 * Returns true if this limit counts sizes as Redis would. Only a cache can: a quota protects the disk, so it always
 * counts what is stored.
 */
static bool
counts_as_redis(const SizeLimit *l)
{
	return (config.cache_counts_as_redis || config.redis_only) && l != NULL && l->kind == LIMIT_CACHE;
}

static bool
is_part(Slice key, PartKey *part)
{
	return is_parts_keyspace(key.data[0]) && part_key_parse(key, part);
}

uint64_t
limit_size_of_value(const SizeLimit *l, Slice key, Slice value, bool typed)
{
	PartKey part;

	if (counts_as_redis(l) && is_part(key, &part))
		return redis_size_of_part(part.kind, part.name, value);
	if (counts_as_redis(l) && typed)
		return limit_size_of(key, redis_size_of_head(value));
	return limit_size_of(key, typed && head_is_of_chunks(value) ? 0 : value.len);
}

Status
size_limit_add_part(Slice key, Slice value, Buf *scratch, uint64_t *bytes)
{
	const SizeLimit *l = NULL;
	Slice head;

	if (size_limits_have_cache())
		KV_TRY(limit_of_key(size_limits(), key, scratch, &head, &l));
	*bytes += limit_size_of_value(l, key, value, false);
	return ST_OK;
}

/*
 * Reads an entry's value if it is in a value file and the size depends on it. An entry has to count the same wherever
 * its value lies.
 */
static Status
complete(const SizeLimit *l, Entry *e)
{
	PartKey part;

	if (!counts_as_redis(l))
		return chunks_complete_head(e->key, e);
	if (e->typed || (is_part(e->key, &part) && redis_size_needs_value(part.kind)))
		return kvstore_complete_value(e);
	return ST_OK;
}

Status
limit_size_of_entry(const SizeLimit *l, Entry *e, uint64_t *bytes)
{
	Status st = complete(l, e);

	*bytes = limit_size_of_value(st == ST_OK ? l : NULL, e->key, e->value, e->typed);
	return st == ST_CORRUPT ? ST_OK : st;
}

Status
limit_size_of_part(const SizeLimit *l, Entry *e, uint64_t *bytes)
{
	*bytes = 0;
	return e->expire_ms == 0 ? limit_size_of_entry(l, e, bytes) : ST_OK;
}

Status
limit_generation_of(Entry *e, uint64_t *generation)
{
	Status st = kvstore_complete_head(e);
	Head head;

	*generation = st == ST_OK && e->typed && head_decode(e->value, &head) == ST_OK ? head.generation : 0;
	return st == ST_CORRUPT ? ST_OK : st;
}

static Status
add_part(PartSum *sum, Entry *e)
{
	uint64_t bytes = 0;

	if (!trash_has(&sum->trash, e->key) &&
		(sum->except == NULL || key_table_find(sum->except, e->key) == NULL))
		KV_TRY(limit_size_of_part(sum->limit, e, &bytes));
	sum->bytes += bytes;
	return ST_OK;
}

/* Adds the parts that one scan reaches, and advances sum->from. Returns BUSY if parts are left. */
static Status
add_some(PartSum *sum)
{
	Status st = ST_OK;
	Scan *scan;
	Entry e;

	KV_TRY(scan_open_readable(sum->snapshot, slice_buf(&sum->from), slice_buf(&sum->end), false, &scan));
	scan_bound(scan, (uint32_t) scaled_bound(SUM_PARTS_MAX), UINT32_MAX);
	while (st == ST_OK && !part_sum_has_enough(sum) && (st = kvstore_scan_next(scan, &e)) == ST_OK)
		st = add_part(sum, &e);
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
	KV_TRY(part_key_prefix(key, generation, &sum->from));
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
