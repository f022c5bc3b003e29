/*
 * seen_bounds.c - hides the bounds of ranges that lie among other users' keys (backend/seen_bounds.h). A backend.
 *
 * Clients get the bounds of the shards to route their requests, but a bound may reveal a part of another user's key.
 * So a bound inside a *gap*, a range that the client may neither read nor write, is replaced by an edge of that gap.
 * The client's own keys keep their shards. A Cut is a bound of limited length.
 */
#include "backend/seen_bounds.h"

#include <stdlib.h>

#include "backend/permissions.h"
#include "common/kv_assert.h"
#include "grants.h"

typedef struct Gap {
	Cut start, end;
} Gap;

/* Returns the first Cut, a bound of at most CUT_MAX bytes, that is not before `key`. REQUIRES that there is one. */
static Cut
cut_at_or_after(Slice key)
{
	Cut c = cut_in(0, key);

	if (key.len <= CUT_MAX)
		return c;
	while (c.len > 1 && c.bytes[c.len - 1] == UINT8_MAX)
		c.len--;
	KV_DEBUG_ASSERT(c.bytes[c.len - 1] != UINT8_MAX);
	c.bytes[c.len - 1]++;
	return c;
}

static bool
is_seen(Slice sort_key)
{
	return sort_key.len == 0 || shard_is_hashed() ||
		   (my_client->permissions.cluster & (PERM_MONITOR | PERM_BACKUP)) != 0 ||
		   permissions_grant_any(sort_key);
}

bool
seen_key_is_hidden(Slice key)
{
	const Permissions *r = &my_client->permissions;

	if (shard_number() == 0 || shard_is_hashed())
		return false;
	if (r->checked_epoch != access_epoch())
		(void) permissions_refresh();
	/* This node cannot read the users yet. */
	if (r->number == PERMISSIONS_UNKNOWN && r->refused != ST_OK)
		return false;
	return !is_seen(key);
}

Slice
seen_first_key(const Slice *keys, size_t span, size_t step)
{
	size_t i = 0;

	KV_DEBUG_ASSERT(span > 0);
	while (i + step < span && (keys[i].len == 0 || seen_key_is_hidden(keys[i])))
		i += step;
	return keys[i];
}

bool
seen_range_has_key(Slice start, Slice end, bool unbounded)
{
	const Permissions *r = &my_client->permissions;
	const GrantRange *all;

	if (!unbounded && slice_cmp(start, end) >= 0)
		return false;
	if (!seen_key_is_hidden(start.len > 0 ? start : slice_of("", 1)))
		return true;
	for (size_t i = 0, n = grants_ranges(&r->grants, &all); i < n; i++) {
		Slice first = grants_start(&r->grants, &all[i]);

		if ((all[i].permissions & PERM_READ_WRITE) != 0 && slice_cmp(first, start) > 0)
			return unbounded || slice_cmp(first, end) < 0;
	}
	return false;
}

bool
seen_prefix_has_key(Slice prefix)
{
	const Permissions *r = &my_client->permissions;
	const GrantRange *all;

	for (size_t i = 0, n = grants_ranges(&r->grants, &all); i < n; i++)
		if ((all[i].permissions & PERM_READ_WRITE) != 0 &&
			slice_has_prefix(grants_start(&r->grants, &all[i]), prefix))
			return true;
	return permissions_grant_any(prefix);
}

/* Finds the range without permissions that contains the bound. Returns false if the client may see the bound. */
static bool
find_gap(Slice bound, Gap *gap)
{
	const Permissions *r = &my_client->permissions;
	const GrantRange *all, *first, *end;
	size_t n = grants_ranges(&r->grants, &all);

	*gap = (Gap){ 0 };
	if (is_seen(bound))
		return false;
	first = end = grants_find(&r->grants, bound);
	if (first == NULL)
		return true;
	while (first > all && (first[-1].permissions & PERM_READ_WRITE) == 0)
		first--;
	while (end < all + n && (end->permissions & PERM_READ_WRITE) == 0)
		end++;
	if (first > all)
		gap->start = cut_at_or_after(grants_start(&r->grants, first));
	if (end < all + n)
		gap->end = cut_in(0, grants_start(&r->grants, end));
	return !slice_eq(cut_slice(&gap->start), bound);
}

bool
seen_bound_is_hidden(Slice bound)
{
	Gap gap;

	return find_gap(bound, &gap);
}

static bool
lower_end(const Cut *start, Cut *end)
{
	Gap gap;

	if (end->len == 0)
		return true;
	if (find_gap(cut_slice(end), &gap))
		*end = gap.start;
	return slice_cmp(cut_slice(start), cut_slice(end)) < 0;
}

bool
seen_bounds_lower(Cut *start, Cut *end)
{
	Gap gap;

	if (find_gap(cut_slice(start), &gap))
		*start = gap.start;
	return lower_end(start, end);
}

bool
seen_bounds_shrink(Cut *start, Cut *end)
{
	Gap gap;

	if (!find_gap(cut_slice(start), &gap))
		return lower_end(start, end);
	*start = gap.end;
	return start->len > 0 && lower_end(start, end);
}

/* Appends a range to the map. If the last range has the same start, the new one replaces it. */
static Status
add_range(ShardMap *m, ShardRange range)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(m, &n);

	if (n > 0 && slice_eq(r[n - 1].start, range.start))
		m->ranges.buf.len -= sizeof range;
	return buf_append(&m->ranges.buf, &range, sizeof range);
}

/*
 * Adds a range as the client may see it. Keys for which the client has no permission get the move number 0, so that a
 * client which is granted keys there later follows any refusal.
 */
static Status
add_seen_range(ShardMap *m, const ShardRange *r, bool is_last, Gap *gap)
{
	int database = bound_database(r->start);

	if (!find_gap(bound_key(r->start), gap))
		return add_range(m, *r);
	gap->start = cut_in(database, cut_slice(&gap->start));
	if (gap->end.len > 0)
		gap->end = cut_in(database, cut_slice(&gap->end));
	KV_TRY(add_range(m, (ShardRange){ cut_slice(&gap->start), r->shard, 0 }));
	if (gap->end.len == 0 || (!is_last && slice_cmp(r[1].start, cut_slice(&gap->end)) <= 0))
		return ST_OK;
	return add_range(m, (ShardRange){ cut_slice(&gap->end), r->shard, r->move });
}

Status
seen_map_encode(const ShardMap *m, Buf *out)
{
	ShardMap seen = { .version = m->version, .placement = m->placement, .shards.buf = m->shards.buf };
	size_t n;
	const ShardRange *r = shard_map_ranges(m, &n);
	/* The entries of `seen` point into these gaps. */
	Gap *gaps = calloc(n + 1, sizeof *gaps);
	Status st = ST_OK;

	if (gaps == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the map of shards");
	for (size_t i = 0; i < n && st == ST_OK; i++)
		st = add_seen_range(&seen, &r[i], i + 1 == n, &gaps[i]);
	if (st == ST_OK)
		st = shard_map_encode(&seen, out);
	buf_free(&seen.ranges.buf);
	free(gaps);
	return st;
}
