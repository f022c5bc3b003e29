/*
 * together.c - plans a rebalance that does not separate keys which are used together (shard/together.h).
 *
 * A transaction needs all its keys in one shard. So this file combines small key ranges, the *pieces*, into groups that
 * must share a shard, by union-find. A *pin*, an operator's order to keep two prefixes together, makes such a group.
 * When a shard is emptied, so does the *rest*: the keys that no rule allows to be divided.
 *
 * A move hands over one contiguous range, so a group stays whole only if it moves as one range. This file decides which
 * groups stay or move, and lets shares.c balance what may move.
 */
#include "shard/together.h"

#include <stdlib.h>

#include "shares.h"

#define NO_PIECE SIZE_MAX

/* ---- groups */

static size_t
group_of(const Together *t, size_t i)
{
	PlacedPiece *piece = t->all.piece;

	while (piece[i].group != i)
		i = piece[i].group = piece[piece[i].group].group;
	return i;
}

/* Unites the groups of two pieces. Returns the first piece of the result. */
static size_t
unite(const Together *t, size_t one, size_t other)
{
	size_t b = group_of(t, other), a = one != NO_PIECE ? group_of(t, one) : b;

	return t->all.piece[a].group = t->all.piece[b].group = a < b ? a : b;
}

static void
apply_pin(const Together *t, const Join *j)
{
	size_t group = NO_PIECE;

	for (int side = 0; side < 2; side++) {
		Pieces under = pieces_under(t->all, &j->family[side]);

		for (PlacedPiece *p = under.piece; p < under.piece + under.n; p++) {
			p->pinned = true;
			if (p->kind == PIECE_SPREAD)
				p->kind = PIECE_WHOLE;
			group = unite(t, group, (size_t) (p - t->all.piece));
		}
	}
}

/*
 * Is p a piece of the databases 1 to 15 that directly follows keys without a rule in the same shard? Then it leaves
 * together with them.
 */
static bool
are_databases_of_rest(const PlacedPiece *p)
{
	return p->rule == NULL && cut_is_in_databases(&p->start) && p[-1].kind == PIECE_REST &&
		   p[-1].plan.shard == p->plan.shard;
}

static void
unite_staying(const Together *t)
{
	size_t rest = NO_PIECE, placed[SPREAD_RULES_MAX];

	/* This sets each element to NO_PIECE. */
	memset(placed, UINT8_MAX, sizeof placed);
	for (size_t i = 0; i < t->all.n; i++) {
		const PlacedPiece *p = &t->all.piece[i];
		size_t *group = p->kind == PIECE_PLACED ? &placed[p->rule - t->rules->rule] : &rest;

		if (p->kind >= PIECE_PLACED || (i > 0 && are_databases_of_rest(p)))
			*group = unite(t, *group, i);
	}
}

static int
by_group(const void *a, const void *b)
{
	const PlacedPiece *x = *(PlacedPiece *const *) a, *y = *(PlacedPiece *const *) b;

	if (x->group != y->group)
		return x->group < y->group ? -1 : 1;
	return x->plan.shard != y->plan.shard ? x->plan.shard - y->plan.shard : (x > y) - (x < y);
}

/* Fills `order` with all pieces, sorted by group and then by shard. The caller has put a NULL after them. */
static void
sort_by_group(const Together *t, PlacedPiece **order)
{
	for (size_t i = 0; i < t->all.n; i++) {
		order[i] = &t->all.piece[i];
		order[i]->group = group_of(t, i);
	}
	qsort((void *) order, t->all.n, sizeof(PlacedPiece *), by_group);
}

/* ---- what becomes of a group */

/* The pieces of one group that lie in one shard. */
typedef struct Holding {
	/* The pieces, as a part of the array from sort_by_group(). */
	PlacedPiece **first, **end;
	uint16_t shard;
	uint64_t bytes;
	/* The highest kind among the pieces. */
	PieceKind kind;
	bool scattered;
} Holding;

static Holding
holding_at(PlacedPiece **first)
{
	Holding h = { .first = first, .end = first, .shard = (*first)->plan.shard };

	do {
		h.bytes += (*h.end)->plan.bytes;
		h.scattered |= h.end > first && *h.end != h.end[-1] + 1;
		if ((*h.end)->kind > h.kind)
			h.kind = (*h.end)->kind;
		h.end++;
	} while (*h.end != NULL && (*h.end)->group == (*first)->group && (*h.end)->plan.shard == h.shard);
	return h;
}

static bool
is_leaving(const Together *t, uint16_t shard)
{
	for (size_t i = 0; i < t->n_shards; i++)
		if (t->shards[i].id == shard)
			return t->shards[i].weight == 0;
	return false;
}

/*
 * Returns the shard whose part of the group is hardest to move, or 0 if only shards that are being emptied have a part.
 */
static uint16_t
best_shard(const Together *t, PlacedPiece **group)
{
	Holding best = { 0 };

	for (Holding h = { .end = group }; *h.end != NULL && (*h.end)->group == (*group)->group;) {
		h = holding_at(h.end);
		if (!is_leaving(t, h.shard) &&
			(best.shard == 0 || h.kind > best.kind || (h.kind == best.kind && h.bytes > best.bytes)))
			best = h;
	}
	return best.shard;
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
	for (PlacedPiece **p = h->first; p < h->end; p++)
		assign(*p, to);
	if (to != h->shard && h->scattered)
		t->parted = *h->first;
}

/*
 * Lets the holding move as one range with all that lies between its pieces, now or in the next plan. If `to` is 0, any
 * shard may get it. Returns false if that would divide another group.
 */
static bool
make_one_range(Together *t, const Holding *h, uint16_t to)
{
	for (const PlacedPiece *p = *h->first; p <= h->end[-1]; p++) {
		if (p->plan.shard != h->shard && p->scattered)
			return false;
		if (p->plan.shard != h->shard)
			to = h->shard;
	}
	for (PlacedPiece *p = *h->first; p <= h->end[-1]; p++) {
		p->glued |= p > *h->first;
		t->returning += p->plan.shard != h->shard ? p->plan.bytes : 0;
		if (to != 0)
			assign(p, to);
	}
	return true;
}

/*
 * Plans one shard's part of a group while no shard is being emptied. A divided group is united at the shard `best`. A
 * whole group may move only if it is one range.
 */
static void
settle_pin(Together *t, const Holding *h, uint16_t best, bool is_all)
{
	if (!is_all || h->scattered || h->kind >= PIECE_PLACED)
		assign_holding(t, h, best);
	else
		(void) make_one_range(t, h, 0);
}

/*
 * Plans how a group leaves a shard that is being emptied. A group without keys is not worth copying all that lies
 * between its pieces, unless clients use keys together.
 */
static void
settle_leaving(Together *t, const Holding *h, uint16_t best, bool has_joins)
{
	bool matters = h->bytes > 0 || has_joins;
	const PlacedPiece *parted = t->parted;

	if (!is_leaving(t, h->shard) || (*h->first)->plan.stays)
		return;
	if ((matters || !h->scattered) && make_one_range(t, h, (*h->first)->glued ? 0 : best))
		return;
	for (size_t i = 0; i < t->n_shards && best == 0; i++)
		best = t->shards[i].weight > 0 ? t->shards[i].id : 0;
	assign_holding(t, h, best != 0 ? best : h->shard);
	if (!matters)
		t->parted = parted;
}

static void
settle_groups(Together *t, PlacedPiece **order, bool has_joins)
{
	uint16_t best = 0;

	for (Holding h = { .end = order }; *h.end != NULL;) {
		h = holding_at(h.end);
		for (PlacedPiece **p = h.first; p < h.end; p++)
			(*p)->scattered = h.scattered;
	}
	for (Holding h = { .end = order }; *h.end != NULL;) {
		bool is_first = h.end == order || h.end[-1]->group != (*h.end)->group;

		h = holding_at(h.end);
		if (is_first)
			best = best_shard(t, h.first);
		if (t->empties)
			settle_leaving(t, &h, best, has_joins);
		else
			settle_pin(t, &h, best, is_first && (*h.end == NULL || (*h.end)->group != (*h.first)->group));
	}
}

Status
plan_together(Together *t, const JoinArray *joins)
{
	PlacedPiece **order = (PlacedPiece **) calloc(t->all.n + 1, sizeof(PlacedPiece *));
	size_t n;
	const Join *j = joins_of(joins, &n);

	if (order == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory to plan for %zu pieces", t->all.n);
	for (size_t i = 0; i < t->all.n; i++) {
		PlacedPiece *p = &t->all.piece[i];

		p->group = p->glued ? i - 1 : i;
		p->plan.to = p->plan.shard;
		t->empties |= is_leaving(t, p->plan.shard);
	}
	for (size_t i = 0; i < n; i++)
		if (j[i].kind == JOIN_PINNED)
			apply_pin(t, &j[i]);
	if (t->empties)
		unite_staying(t);
	sort_by_group(t, order);
	settle_groups(t, order, n > 0);
	free((void *) order);
	return shares_balance(t);
}

static bool
continues(const PlacedPiece *p, const PlacedPiece *next)
{
	return p->plan.shard == next->plan.shard && p->plan.to == next->plan.to &&
		   slice_eq(cut_slice(&p->end), cut_slice(&next->start));
}

Status
together_add_moves(const Together *t, uint64_t cost, Coordinator *h)
{
	const PlacedPiece *p = t->all.piece;
	uint64_t bytes = 0;
	size_t from = 0;
	Status st = ST_OK;

	for (size_t i = 0; i < t->all.n && st == ST_OK; i++) {
		bytes += p[i].plan.bytes - cost;
		if (i + 1 < t->all.n && continues(&p[i], &p[i + 1]))
			continue;
		if (p[i].plan.to != p[i].plan.shard)
			st = coordinator_move(h, &p[from].start, &p[i].end, p[i].plan.to, bytes);
		from = i + 1;
		bytes = 0;
	}
	return st == ST_BAD_REQUEST && h->moves.buf.len > 0 ? ST_OK : st;
}
