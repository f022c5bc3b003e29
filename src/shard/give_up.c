/*
 * give_up.c - which ranges are lost with a shard, and how its moves end without it.
 *
 * A move of a key range needs both of its shards, so it would never end if one is gone for good. When an operator gives
 * that shard up, this file chooses the steps by which the other ends the move alone. The shard map (`Coordinator`) may
 * lag behind the moves, so it is corrected from each remaining shard's own table (`Ownership`). See shard/give_up.h.
 */
#include "shard/give_up.h"

#include "common/kv_assert.h"

bool
give_up_is_lost(const Coordinator *h, uint16_t id)
{
	const CoordinatorShard *s = coordinator_shard(h, id);

	return s != NULL && s->lost;
}

static bool
is_here(const OwnedRange *r)
{
	return r->state == RANGE_OWNED || r->state == RANGE_LEAVING;
}

static Cut
end_of(const Ownership *o, uint32_t i)
{
	return i + 1 < o->n ? o->range[i + 1].start : (Cut){ 0 };
}

Cut
give_up_start(const Coordinator *h, size_t i)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(&h->map, &n);
	Cut c = { 0 };

	if (i < n && r[i].start.len > 0) {
		KV_ASSERT(r[i].start.len <= CUT_BYTES_MAX);
		c.len = (uint8_t) r[i].start.len;
		memcpy(c.bytes, r[i].start.data, c.len);
	}
	return c;
}

/*
 * This also ends the moves in the map that have not reached this shard yet. Otherwise they could begin later, and never
 * end.
 */
bool
give_up_next_step(const Coordinator *h, const Ownership *o, MoveStep *next)
{
	size_t n;
	const CoordinatorMove *m = coordinator_moves(h, &n);

	for (uint32_t i = 0; i < o->n; i++) {
		const OwnedRange *r = &o->range[i];

		if (r->attempt == ATTEMPT_OVER || !give_up_is_lost(h, r->other))
			continue;
		*next = (MoveStep){ .kind = is_here(r) ? STEP_END : STEP_FORGET,
							.other = r->other,
							.move = r->move,
							.start = r->start,
							.end = end_of(o, i) };
		return true;
	}
	for (size_t i = 0; i < n; i++) {
		const OwnedRange *r = &o->range[ownership_at(o, &m[i].start)];
		bool gives = m[i].from == o->self && give_up_is_lost(h, m[i].to) && is_here(r);
		bool gets = m[i].to == o->self && give_up_is_lost(h, m[i].from) && !is_here(r);

		if (r->move >= m[i].move || !(gives || gets))
			continue;
		*next = (MoveStep){ .kind = gives ? STEP_END : STEP_COMING,
							.other = gives ? m[i].to : m[i].from,
							.move = m[i].move,
							.start = m[i].start,
							.end = m[i].end };
		return true;
	}
	return false;
}

Status
give_up_learn_owned(Coordinator *h, const Ownership *o)
{
	for (uint32_t i = 0; i < o->n; i++) {
		const OwnedRange *r = &o->range[i];
		Cut end = end_of(o, i);
		bool changed;

		if (r->move > h->last_move)
			h->last_move = r->move;
		/* While a range is moving out, it has that move's number, which the map must not get yet. */
		if (is_here(r) && r->move > 0)
			KV_TRY(coordinator_has(h, o->self, &r->start, &end, r->move - (r->attempt != ATTEMPT_OVER),
								   &changed));
	}
	return ST_OK;
}

/*
 * A table merges the ranges that went to one shard, although some may have moved on. So a handover counts only where
 * the map still names this shard as the owner.
 */
Status
give_up_learn_given(Coordinator *h, const Ownership *o)
{
	Cut start, end = { 0 };

	do {
		size_t n, j = shard_map_find(&h->map, slice_of(NULL, 0), cut_slice(&end));
		const ShardRange mapped = shard_map_ranges(&h->map, &n)[j];
		uint32_t i = ownership_at(o, &end);
		const OwnedRange *r = &o->range[i];
		Cut next = give_up_start(h, j + 1);
		bool changed;

		start = end;
		end = end_of(o, i);
		if (next.len > 0 && (end.len == 0 || slice_cmp(cut_slice(&next), cut_slice(&end)) < 0))
			end = next;
		if (is_here(r) && mapped.shard != o->self)
			return status_fail(ST_BUSY, "its ranges do not agree with the map yet: try again in a moment");
		if (mapped.shard == o->self && r->state == RANGE_GONE && give_up_is_lost(h, r->other))
			KV_TRY(coordinator_has(h, r->other, &start, &end, r->move, &changed));
	} while (end.len > 0);
	return ST_OK;
}

bool
give_up_next_range(const Coordinator *h, size_t *at, uint16_t *shard, Cut *start, Cut *end)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(&h->map, &n);

	while (*at < n && !give_up_is_lost(h, r[*at].shard))
		++*at;
	if (*at >= n)
		return false;
	*shard = r[*at].shard;
	*start = give_up_start(h, *at);
	while (*at < n && r[*at].shard == *shard)
		++*at;
	*end = give_up_start(h, *at);
	return true;
}

void
give_up_moves(Coordinator *h, uint16_t id, bool ended)
{
	size_t n, kept = 0;
	CoordinatorMove *m = coordinator_moves(h, &n);

	for (size_t i = 0; i < n; i++) {
		bool is_its = m[i].from == id || m[i].to == id;

		if (is_its && (ended || m[i].state == COORDINATOR_WAITS))
			continue;
		if (is_its)
			m[i].state = COORDINATOR_ENDS;
		m[kept++] = m[i];
	}
	h->moves.buf.len = kept * sizeof *m;
}
