/*
 * route_walk.c - a range that several shards may have, asked for part by part.
 *
 * A scan, count or deletion of a range may span shards, but each shard answers only for its own keys. A *walk* cuts
 * the range into *parts* of one shard each, and no page of results spans two parts. It proceeds in the order of keys,
 * or with hashed keys in the order of their hash slots. It remembers a position in that order, and not a list of
 * shards, so no key is missed or visited twice if ranges move meanwhile.
 *
 * Runs in the client's threads, with the caller's handle locked.
 *
 * Invariant: with ordered keys, `range` is what is left to do. With hashed keys, the slots from `low` to `high` are
 * left, and the walk resumes at the key `from` in the first of them (in reverse, in the last).
 */
#include "route.h"

#define PAUSE_FIRST_MS 2
#define PAUSE_MAX_MS 100

Status
walk_open(RouteWalk *w, const kv_range *r, bool reverse)
{
	*w = (RouteWalk){ .reverse = reverse, .high = SHARD_SLOTS - 1 };
	KV_TRY(range_of(r, &w->range));
	w->over = w->range.empty;
	return ST_OK;
}

void
walk_at(RouteWalk *w, const Moment *at)
{
	w->snapshot = at->snapshot;
	w->fixed = at->snapshot != 0;
	w->fixed_shard = at->shard;
}

void
walk_free(RouteWalk *w)
{
	range_free(&w->range);
	buf_free(&w->bound);
	buf_free(&w->from);
}

/* ---- parts ---------------------------------------------------------------- */

/*
 * Returns the index of the last range, in the walk's direction, of the run of ranges from `i` on that have one owner.
 */
static size_t
run_end(const ShardRange *r, size_t n, size_t i, bool reverse)
{
	uint16_t shard = r[i].shard;

	if (reverse) {
		while (i > 0 && r[i - 1].shard == shard)
			i--;
		return i;
	}
	while (i + 1 < n && r[i + 1].shard == shard)
		i++;
	return i;
}

static Status
part_ordered(const ShardMap *m, RouteWalk *w)
{
	size_t n, i, end;
	const ShardRange *r = shard_map_ranges(m, &n);
	Slice none = slice_of(NULL, 0), stop = slice_buf(&w->range.end);

	if (!w->reverse)
		i = shard_map_find(m, none, slice_buf(&w->range.start));
	else {
		i = w->range.unbounded ? n - 1 : shard_map_find(m, none, stop);
		if (!w->range.unbounded && i > 0 && slice_eq(r[i].start, stop))
			/* The end of the range is exclusive. */
			i--;
	}
	end = run_end(r, n, i, w->reverse);
	w->shard = r[i].shard;
	w->cut = w->reverse ? end > 0 : end + 1 < n;
	return w->cut ? buf_set(&w->bound, r[w->reverse ? end : end + 1].start) : ST_OK;
}

/* Which range of the map has this slot? */
static size_t
range_of_slot(const ShardRange *r, size_t n, uint32_t slot)
{
	size_t i = 0;

	while (i + 1 < n && route_first_slot(&r[i + 1]) <= slot)
		i++;
	return i;
}

static void
part_hashed(const ShardMap *m, RouteWalk *w)
{
	size_t n, i, end;
	const ShardRange *r = shard_map_ranges(m, &n);
	uint16_t slot;

	if (!w->hashed &&
		shard_range_slot(slice_buf(&w->range.start), slice_buf(&w->range.end), w->range.unbounded, &slot)) {
		w->low = w->high = slot;
		w->one_slot = true;
	}
	w->hashed = true;
	i = range_of_slot(r, n, w->reverse ? w->high : w->low);
	end = run_end(r, n, i, w->reverse);
	w->shard = r[i].shard;
	w->first = w->low;
	w->last = w->high;
	if (w->reverse && route_first_slot(&r[end]) > w->low)
		w->first = route_first_slot(&r[end]);
	if (!w->reverse && end + 1 < n && route_first_slot(&r[end + 1]) <= w->high)
		w->last = route_first_slot(&r[end + 1]) - 1;
}

static Status
moved_away(void)
{
	return status_fail(ST_SNAPSHOT_GONE, "what was read has moved to another shard since: begin again");
}

/* Returns CROSS_SHARD unless one shard has all of the range, and with hashed keys one slot. */
static Status
check_whole(const RouteWalk *w)
{
	Slice bound = slice_buf(&w->bound);
	bool inside = w->reverse ? slice_cmp(bound, slice_buf(&w->range.start)) > 0
							 : w->range.unbounded || slice_cmp(bound, slice_buf(&w->range.end)) < 0;

	if (w->hashed && !w->one_slot)
		return status_fail(ST_CROSS_SHARD,
						   "keys are hashed: a range of a transaction must lie within one {tag}, as "
						   "the prefix {tag}: does");
	if (!w->hashed && w->cut && inside)
		return status_fail(ST_CROSS_SHARD,
						   "several shards have keys of this range: a transaction reads only one");
	return ST_OK;
}

static Status
choose_part(const Router *r, int database, RouteWalk *w)
{
	const ShardMap *m = route_scanned_map(r, database);

	w->cut = false;
	if (r->map.placement == PLACEMENT_HASHED)
		part_hashed(&r->map, w);
	else if (m != NULL)
		KV_TRY(part_ordered(m, w));
	if (m == NULL)
		w->shard = route_last_owner(&r->map).shard;
	return ST_OK;
}

Status
walk_part(kv_client *c, RouteWalk *w)
{
	if (w->chosen)
		return ST_OK;
	w->shard = 0;
	if (c->router != NULL)
		KV_TRY(choose_part(c->router, c->database, w));
	if (w->whole)
		KV_TRY(check_whole(w));
	if (w->fixed && w->shard != 0 && w->fixed_shard == 0)
		return moved_away();
	if (w->fixed)
		/* A fixed walk stays with its shard, even if the keys have moved since. */
		w->shard = w->fixed_shard;
	w->chosen = true;
	return ST_OK;
}

static Status
next_ordered(RouteWalk *w)
{
	Slice bound = slice_buf(&w->bound);

	if (!w->cut)
		w->over = true;
	else if (w->reverse) {
		w->over = slice_cmp(bound, slice_buf(&w->range.start)) <= 0;
		w->range.unbounded = false;
		KV_TRY(buf_set(&w->range.end, bound));
	} else {
		w->over = !w->range.unbounded && slice_cmp(bound, slice_buf(&w->range.end)) >= 0;
		KV_TRY(buf_set(&w->range.start, bound));
	}
	return ST_OK;
}

Status
walk_next(RouteWalk *w)
{
	w->chosen = false;
	w->after = false;
	w->snapshot = 0;
	if (w->shard == 0)
		w->over = true;
	else if (!w->hashed)
		return next_ordered(w);
	else if (w->reverse) {
		w->over = w->first == w->low;
		w->high = w->first - (w->over ? 0 : 1);
	} else {
		w->over = w->last == w->high;
		w->low = w->last + (w->over ? 0 : 1);
	}
	buf_clear(&w->from);
	return ST_OK;
}

/* ---- requests ------------------------------------------------------------- */

static Status
encode_slots(Buf *b, const RouteWalk *w)
{
	uint8_t slots[4];

	put_u16(slots, (uint16_t) w->first);
	put_u16(slots + 2, (uint16_t) w->last);
	KV_TRY(buf_append(b, slots, sizeof slots));
	return buf_append_slice(b, slice_buf(&w->from));
}

bool
walk_bounds(const RouteWalk *w, Slice *start, Slice *end)
{
	Slice bound = slice_buf(&w->bound);
	bool unbounded = w->range.unbounded;

	*start = slice_buf(&w->range.start);
	*end = unbounded ? slice_of(NULL, 0) : slice_buf(&w->range.end);
	if (w->shard == 0 || w->hashed || !w->cut)
		return unbounded;
	if (w->reverse && slice_cmp(bound, *start) > 0)
		*start = bound;
	if (!w->reverse && (unbounded || slice_cmp(bound, *end) < 0)) {
		*end = bound;
		unbounded = false;
	}
	return unbounded;
}

Status
walk_encode(Buf *b, const RouteWalk *w, uint32_t flags)
{
	Slice start, end;
	bool unbounded = walk_bounds(w, &start, &end), slots = w->shard != 0 && w->hashed;

	flags |= (unbounded ? PROTO_RANGE_UNBOUNDED : 0) | (w->after ? PROTO_RANGE_AFTER_START : 0) |
			 (slots ? PROTO_RANGE_SLOTS : 0);
	KV_TRY(encode_u32(b, flags));
	KV_TRY(encode_u32(b, (uint32_t) start.len));
	KV_TRY(encode_u32(b, (uint32_t) end.len));
	KV_TRY(buf_append_slice(b, start));
	KV_TRY(buf_append_slice(b, end));
	return slots ? encode_slots(b, w) : ST_OK;
}

static Status
backwards(void)
{
	return status_fail(ST_PROTOCOL, "the server sent a wrong position in a range");
}

static Status
on_hashed(RouteWalk *w, Slice key, bool after)
{
	uint32_t slot = shard_slot(key), here = w->reverse ? w->high : w->low;
	Slice from = slice_buf(&w->from);

	if (slot < w->first || slot > w->last || (w->reverse ? slot > here : slot < here))
		return backwards();
	if (slot == here && from.len > 0 && (w->reverse ? slice_cmp(key, from) > 0 : slice_cmp(key, from) < 0))
		return backwards();
	if (w->reverse)
		w->high = slot;
	else
		w->low = slot;
	w->after = after && !w->reverse;
	return buf_set(&w->from, key);
}

Status
walk_on(RouteWalk *w, Slice key, bool after)
{
	if (w->shard != 0 && w->hashed)
		return on_hashed(w, key, after);
	if (w->reverse) {
		if (!w->range.unbounded && slice_cmp(key, slice_buf(&w->range.end)) > 0)
			return backwards();
		w->range.unbounded = false;
		return buf_set(&w->range.end, key);
	}
	if (slice_cmp(key, slice_buf(&w->range.start)) < 0)
		return backwards();
	w->after = after;
	return buf_set(&w->range.start, key);
}

Status
walk_answered(kv_client *c, RouteWalk *w, Status st, bool *again)
{
	*again = false;
	if (st != ST_WRONG_SHARD || c->cancelled) {
		w->lost_ns = 0;
		return st;
	}
	if (w->fixed)
		return moved_away();
	w->chosen = false;
	w->snapshot = 0;
	*again = true;
	if (c->router != NULL && c->router->learnt) {
		c->router->learnt = false;
		return ST_OK;
	}
	if (w->lost_ns == 0) {
		w->lost_ns = deadline_in(c->options.timeout_ms);
		w->pause_ms = PAUSE_FIRST_MS;
	} else if (!connect_pause(c, w->pause_ms, w->lost_ns))
		return st;
	w->pause_ms = w->pause_ms * 2 < PAUSE_MAX_MS ? w->pause_ms * 2 : PAUSE_MAX_MS;
	return route_learn(c, w->lost_ns);
}

ReadOptions
walk_read(const kv_client *c, const ReadOptions *o)
{
	ReadOptions r = o != NULL ? *o : (ReadOptions){ 0 };

	if (c->router != NULL && r.at_least != 0 && past_flags(o) == 0) {
		r.at_least = 0;
		r.read = KV_READ_LINEARIZABLE;
	}
	return r;
}
