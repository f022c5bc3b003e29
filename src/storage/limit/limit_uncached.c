/*
 * limit_uncached.c - counts the bytes of a range that belong to no cache, where keys are hashed. A backend.
 *
 * After a large deletion, the old versions are kept for longer, so that it can be undone. The keys of a *cache*, a
 * prefix whose keys may be evicted anyway, are not worth that space (rule Z5). So only the other bytes decide whether a
 * deletion is large. Hashed keys sort by hash slot first, so a cache has a stretch in each slot, which is too short for
 * an estimate. Therefore a bounded scan counts the keys, and skips these stretches (storage/limit_uncached.h).
 */
#include "storage/limit_uncached.h"

#include "common/kv_assert.h"
#include "ipc/scaled_bound.h"
#include "limit_internal.h"
#include "port/clock.h"
#include "storage/kvstore.h"

#define COUNT_KEYS_MAX scaled_bound(65536)
#define COUNT_MS_MAX 1000

static bool
has_only_caches(const SizeLimits *t, uint8_t space, const SizeLimit *outer)
{
	for (const SizeLimit *l = t->limit; l < t->limit + t->n; l++)
		if (l->kind != LIMIT_CACHE && l->space == space &&
			slice_has_prefix(size_limit_prefix(l), size_limit_prefix(outer)))
			return false;
	return true;
}

bool
limit_range_is_cached(uint8_t space, Slice start, Slice end)
{
	const SizeLimits *t = size_limits();
	const SizeLimit *l = size_limits_find(t, space, start);
	Buf bound = { 0 };
	bool endless = false;
	bool cached = l != NULL && has_only_caches(t, space, l) &&
				  slice_prefix_end(size_limit_prefix(l), &bound, &endless) == ST_OK &&
				  (endless || slice_cmp(end, slice_buf(&bound)) <= 0);

	buf_free(&bound);
	return cached;
}

typedef struct Count {
	Scan *scan;
	Slice last;
	Buf next;
	uint64_t bytes, keys;
} Count;

/* Counts the scan's next key, or skips a cache. Returns NOT_FOUND if no key is left, and BUSY after too many keys. */
static Status
count_next(Count *c)
{
	const SizeLimits *t = size_limits();
	const SizeLimit *l;
	EntrySum parts = { 0 };
	bool endless;
	Slice head;
	Entry e;

	KV_TRY(kvstore_scan_next(c->scan, &e));
	KV_TRY(limit_of_key(t, e.key, &c->next, &head, &l));
	if (l != NULL && has_only_caches(t, head.data[0], l)) {
		KV_TRY(slice_prefix_end(slice_of(e.key.data, limit_key_before() + l->len), &c->next, &endless));
		if (slice_cmp(slice_buf(&c->next), c->last) >= 0)
			return ST_NOT_FOUND;
		return kvstore_scan_seek(c->scan, slice_buf(&c->next));
	}
	if (l != NULL && l->kind == LIMIT_CACHE)
		return ST_OK;
	if (e.typed) {
		KV_TRY(buf_set_next(&c->next, e.key));
		KV_TRY(parts_add_estimate(e.key, slice_buf(&c->next), &parts));
	}
	c->bytes += e.key.len + e.value.len + parts.bytes;
	return ++c->keys < COUNT_KEYS_MAX ? ST_OK : ST_BUSY;
}

Status
limit_count_uncached(Slice first, Slice last, uint64_t *bytes)
{
	Snapshot now = { .at = kvstore_applied(), .log_time = kvstore_clock() };
	uint64_t until_ms = clock_mono_ms() + COUNT_MS_MAX;
	Count c = { .last = last };
	Status st = ST_OK;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	KV_TRY(kvstore_scan_open(&now, first, last, false, false, false, &c.scan));
	kvstore_scan_keys_only(c.scan);
	scan_bound(c.scan, SCAN_KEYS_MAX, COUNT_MS_MAX);
	while (st == ST_OK)
		st = clock_mono_ms() < until_ms ? count_next(&c) : ST_BUSY;
	kvstore_scan_close(c.scan);
	buf_free(&c.next);
	*bytes = c.bytes;
	return st == ST_NOT_FOUND ? ST_OK : st;
}
