/*
 * together.c - finds the groups of pieces, decides what becomes of each, and lets plan.c balance the rest.
 */
#include "shard/together.h"

#define NO_PIECE SIZE_MAX
/* A group with less than this part of all data stays: programs may join it with others later, and it evens nothing. */
#define SMALL_PART 64
/* A shard is well above its share with this part of it more. */
#define UNEVEN_PART 8

/* ---- groups */

static size_t
group_of(const Together *t, size_t i)
{
	while (t->piece[i].group != i)
		i = t->piece[i].group = t->piece[t->piece[i].group].group;
	return i;
}

/* Returns the united group. */
static size_t
unite(const Together *t, size_t group, size_t piece)
{
	size_t own = group_of(t, piece), first = own < group ? own : group;

	t->piece[own].group = first;
	if (group != NO_PIECE)
		t->piece[group].group = first;
	return first;
}

static void
apply_join(const Together *t, const Join *j)
{
	size_t group = NO_PIECE;

	for (size_t i = 0; i < t->n; i++) {
		PlacedPiece *p = &t->piece[i];

		if (!family_overlaps(&j->family[0], &p->start, &p->end) &&
			!family_overlaps(&j->family[1], &p->start, &p->end))
			continue;
		p->joined = true;
		p->pinned |= j->kind == JOIN_PINNED;
		group = unite(t, group, i);
	}
}

static void
find_groups(const Together *t, const Buf *joins)
{
	size_t n;
	const Join *j = joins_of(joins, &n);

	for (size_t i = 0; i < t->n; i++) {
		t->piece[i].group = i;
		t->piece[i].plan.to = t->piece[i].plan.shard;
	}
	for (size_t i = 0; i < n; i++)
		if (join_binds(&j[i]))
			apply_join(t, &j[i]);
	for (size_t i = 0; i < t->n; i++) {
		PlacedPiece *first = &t->piece[t->piece[i].group = group_of(t, i)];

		first->last = i;
		first->pinned |= t->piece[i].pinned;
	}
}

/* ---- what becomes of a group */

/* What one shard has of a group. */
typedef struct Holding {
	size_t pieces, first, last;
	uint64_t bytes;
	bool all;
} Holding;

static Holding
holding_of(const Together *t, size_t group, uint16_t shard)
{
	Holding h = { .all = true };

	for (size_t i = group; i <= t->piece[group].last; i++) {
		if (t->piece[i].group != group)
			continue;
		h.all &= t->piece[i].plan.shard == shard;
		if (t->piece[i].plan.shard != shard)
			continue;
		h.first = h.pieces++ == 0 ? i : h.first;
		h.last = i;
		h.bytes += t->piece[i].plan.bytes;
	}
	return h;
}

/* Of the shards that stay, the one with most pieces of the group. */
static uint16_t
best_shard(const Together *t, size_t group)
{
	uint16_t best = 0;
	Holding most = { 0 };

	for (size_t i = 0; i < t->n_shards; i++) {
		Holding h = holding_of(t, group, t->shards[i].id);

		if (t->shards[i].weight > 0 &&
			(best == 0 || h.pieces > most.pieces || (h.pieces == most.pieces && h.bytes > most.bytes))) {
			best = t->shards[i].id;
			most = h;
		}
	}
	return best;
}

static void
assign(PlacedPiece *p, uint16_t to)
{
	p->plan.to = to;
	p->plan.stays = true;
}

static void
assign_holding(Together *t, const Holding *h, uint16_t to)
{
	const PlacedPiece *first = &t->piece[h->first];

	for (size_t i = h->first; i <= h->last; i++)
		if (t->piece[i].group == first->group && t->piece[i].plan.shard == first->plan.shard)
			assign(&t->piece[i], to);
	if (to != first->plan.shard && h->pieces <= h->last - h->first)
		t->parted = first;
}

/* Let the holding move as one range, now or in the next plan. False: that would tear another group apart. */
static bool
make_one_range(const Together *t, const Holding *h)
{
	uint16_t shard = t->piece[h->first].plan.shard;
	bool whole = true;

	for (size_t i = h->first; i <= h->last; i++) {
		const PlacedPiece *p = &t->piece[i];

		if (p->plan.shard != shard && t->piece[p->group].last != p->group)
			return false;
		whole &= p->plan.shard == shard;
	}
	for (size_t i = h->first; i <= h->last; i++) {
		t->piece[i].glued |= i > h->first;
		if (!whole)
			assign(&t->piece[i], shard);
	}
	return true;
}

static void
settle_group(Together *t, size_t group, uint64_t total)
{
	for (const PlanShard *s = t->shards; s < t->shards + t->n_shards; s++) {
		Holding h = holding_of(t, group, s->id);
		bool gathers = t->piece[group].pinned && !h.all;
		bool may_move = h.all && h.pieces > h.last - h.first && h.bytes > total / SMALL_PART;

		if (h.pieces == 0 || t->piece[h.first].plan.to != s->id)
			continue;
		if (!gathers && s->weight > 0 && !may_move)
			assign_holding(t, &h, s->id);
		else if (gathers || !make_one_range(t, &h))
			assign_holding(t, &h, best_shard(t, group));
	}
}

/* ---- the rest */

/* plan.c sees pieces that are glued as one, and those that were assigned at their new shard. */
static Status
make_units(const Together *t, Buf *units)
{
	for (size_t i = 0; i < t->n;) {
		PlanPiece unit = { .shard = t->piece[i].plan.to };

		do {
			unit.bytes += t->piece[i].plan.bytes;
			unit.stays |= t->piece[i].plan.stays;
		} while (++i < t->n && t->piece[i].glued);
		KV_TRY(buf_append(units, &unit, sizeof unit));
	}
	return ST_OK;
}

static Status
balance(const Together *t)
{
	Buf units = { 0 }, moves = { 0 };
	Status st = make_units(t, &units);
	PlanPiece *unit = (PlanPiece *) (void *) units.data;

	if (st == ST_OK)
		st = plan_balance(t->shards, t->n_shards, unit, units.len / sizeof *unit, &moves);
	for (size_t i = 0; i < t->n && st == ST_OK && unit != NULL; i++) {
		unit += i > 0 && !t->piece[i].glued;
		t->piece[i].plan.to = unit->to;
	}
	buf_free(&units);
	buf_free(&moves);
	return st;
}

/* An empty gap between joined keys evens nothing, but would cost a move and two ranges of the map. */
static void
keep_empty_gaps(const Together *t, uint16_t shard)
{
	for (PlacedPiece *p = t->piece, *end; p < t->piece + t->n; p = end) {
		bool is_gap = p->plan.shard == shard;

		for (end = p; end < t->piece + t->n && end->plan.shard == p->plan.shard && end->plan.to == p->plan.to;
			 end++)
			is_gap &= end->plan.bytes == 0 && !end->plan.stays && !end->glued && !end->joined;
		for (; is_gap && p < end; p++)
			p->plan.to = shard;
	}
}

static void
find_obstacle(Together *t, uint64_t total)
{
	uint64_t weights = 0;

	for (size_t i = 0; i < t->n_shards; i++)
		weights += t->shards[i].weight;
	for (const PlanShard *s = t->shards; s < t->shards + t->n_shards && weights > 0; s++) {
		uint64_t has = 0, share = total / weights * s->weight;
		const PlacedPiece *largest = NULL;

		for (const PlacedPiece *p = t->piece; p < t->piece + t->n; p++) {
			if (p->plan.to != s->id)
				continue;
			has += p->plan.bytes;
			if (largest == NULL || p->plan.bytes > largest->plan.bytes)
				largest = p;
		}
		if (s->weight > 0 && has > share + share / UNEVEN_PART)
			t->obstacle = largest;
	}
}

Status
plan_together(Together *t, const Buf *joins)
{
	uint64_t total = 0;

	find_groups(t, joins);
	for (size_t i = 0; i < t->n; i++)
		total += t->piece[i].plan.bytes;
	for (size_t i = 0; i < t->n; i++)
		if (t->piece[i].joined && t->piece[i].group == i)
			settle_group(t, i, total);
	KV_TRY(balance(t));
	for (size_t i = 0; i < t->n_shards; i++)
		if (t->shards[i].weight > 0)
			keep_empty_gaps(t, t->shards[i].id);
	find_obstacle(t, total);
	return ST_OK;
}

static bool
continues(const PlacedPiece *p, const PlacedPiece *next)
{
	return p->plan.shard == next->plan.shard && p->plan.to == next->plan.to &&
		   slice_eq(cut_slice(&p->end), cut_slice(&next->start));
}

Status
together_add_moves(const Together *t, uint64_t cost, Home *h)
{
	const PlacedPiece *p = t->piece;
	uint64_t bytes = 0;
	size_t from = 0;
	Status st = ST_OK;

	for (size_t i = 0; i < t->n && st == ST_OK; i++) {
		bytes += p[i].plan.bytes - cost;
		if (i + 1 < t->n && continues(&p[i], &p[i + 1]))
			continue;
		if (p[i].plan.to != p[i].plan.shard)
			st = home_move(h, &p[from].start, &p[i].end, p[i].plan.to, bytes);
		from = i + 1;
		bytes = 0;
	}
	return st == ST_BAD_REQUEST && h->moves.len > 0 ? ST_OK : st;
}
