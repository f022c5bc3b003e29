/*
 * shares.c - lets plan.c balance what may move: first whole groups, then each spread prefix, then the remainder.
 *
 * A rebalance gives each shard its share of the data. A *group* is ranges that must stay in one shard. A *spread*
 * prefix may be divided. It is *assumed* if kvd chose it, and not an operator (shard/spread_rules.h).
 *
 * Groups go first, so that the small ranges (*pieces*) of spread prefixes can fill what is left of each share. Each
 * prefix is balanced separately, so that its program gets the throughput of all shards. For assumed prefixes, that is
 * done only if a shard is still empty. Otherwise data that an earlier release has balanced would move for nothing.
 */
#include "shares.h"

#include <stdlib.h>

/* A shard is well above its share if it exceeds it by more than 1/UNEVEN_PART. */
#define UNEVEN_PART 8
#define WEIGHT_SCALE 1000000
/*
 * Of each prefix that an operator has spread, a shard gets at least about this fraction of its weighted share, however
 * much other data it has.
 */
#define DECLARED_LEAST 0.85

/* Selects the pieces that one call of plan_balance() sees. */
typedef struct Round {
	enum { OF_ALL, OF_UNSPREAD, OF_RULE } of;
	const SpreadRule *rule;
} Round;

static bool
takes_part(const PlacedPiece *p, Round r)
{
	return r.of == OF_ALL ||
		   (r.of == OF_UNSPREAD ? p->kind != PIECE_SPREAD : p->kind == PIECE_SPREAD && p->rule == r.rule);
}

/* Returns the bytes of the selected pieces that the plan so far assigns to `shard`, or to any shard if that is 0. */
static uint64_t
bytes_at(const Together *t, uint16_t shard, Round r)
{
	uint64_t bytes = 0;

	for (const PlacedPiece *p = t->all.piece; p < t->all.piece + t->all.n; p++)
		if ((shard == 0 || p->plan.to == shard) && takes_part(p, r))
			bytes += p->plan.bytes;
	return bytes;
}

static double
part_of(const Together *t, const PlanShard *s)
{
	double weights = 0;

	for (size_t i = 0; i < t->n_shards; i++)
		weights += t->shards[i].weight;
	return weights > 0 ? s->weight / weights : 0;
}

static uint64_t
share_of(const Together *t, const PlanShard *s)
{
	return (uint64_t) (part_of(t, s) * (double) bytes_at(t, 0, (Round){ .of = OF_ALL }));
}

/*
 * Builds the input of plan_balance(). Pieces that must move together become one unit, at the shard that the plan has
 * for them so far.
 */
static Status
make_units(const Together *t, Round r, PlanPieceArray *units)
{
	for (const PlacedPiece *p = t->all.piece, *end = p + t->all.n; p < end;) {
		PlanPiece unit = { .shard = p->plan.to };
		bool counts = takes_part(p, r);

		do {
			unit.bytes += p->plan.bytes;
			unit.stays |= p->plan.stays;
		} while (++p < end && p->glued);
		unit.stays |= r.of == OF_UNSPREAD && unit.bytes == 0 && !t->empties;
		if (counts)
			KV_TRY(buf_append(&units->buf, &unit, sizeof unit));
	}
	return ST_OK;
}

/* Balances the pieces that r selects, and fixes them so that later rounds do not move them again. */
static Status
balance(const Together *t, const PlanShard *shards, Round r)
{
	PlanPieceArray units = { 0 };
	Buf moves = { 0 };
	Status st = make_units(t, r, &units);
	PlanPiece *unit = units.items;
	size_t next = 0;
	bool counts = false;

	if (st == ST_OK)
		st = plan_balance(shards, t->n_shards, unit, ARRAY_COUNT(units), &moves);
	for (PlacedPiece *p = t->all.piece; p < t->all.piece + t->all.n && st == ST_OK && unit != NULL; p++) {
		if (!p->glued) {
			counts = takes_part(p, r);
			next += counts;
		}
		if (counts) {
			p->plan.to = unit[next - 1].to;
			p->plan.stays = true;
		}
	}
	buf_free(&units.buf);
	buf_free(&moves);
	return st;
}

/*
 * Fixes the pieces that must not leave the shard s. Whole groups leave only if giving away all its spread keys would
 * not be enough.
 */
static void
hold_back(const Together *t, const PlanShard *s)
{
	bool fits = bytes_at(t, s->id, (Round){ .of = OF_UNSPREAD }) <= share_of(t, s);

	for (PlacedPiece *p = t->all.piece; p < t->all.piece + t->all.n && s->weight > 0; p++)
		if (p->plan.shard == s->id && ((t->empties && t->rules != NULL) || (fits && p->kind != PIECE_SPREAD)))
			p->plan.stays = true;
}

/*
 * Computes weights by which the spread keys fill what the other keys leave of each shard's share. Each shard keeps at
 * least the fraction `least` of its own weight.
 */
static void
weigh_room(const Together *t, double least, PlanShard *out)
{
	uint64_t spread = bytes_at(t, 0, (Round){ .of = OF_ALL }) - bytes_at(t, 0, (Round){ .of = OF_UNSPREAD });
	double room = (double) spread + 1;

	for (const PlanShard *s = t->shards; s < t->shards + t->n_shards; s++) {
		uint64_t share = share_of(t, s), has = bytes_at(t, s->id, (Round){ .of = OF_UNSPREAD });

		room += has > share ? (double) (has - share) : 0;
	}
	for (const PlanShard *s = t->shards; s < t->shards + t->n_shards; s++) {
		double part =
			((double) share_of(t, s) - (double) bytes_at(t, s->id, (Round){ .of = OF_UNSPREAD })) / room;

		if (part < least * part_of(t, s))
			part = least * part_of(t, s);
		*out++ = (PlanShard){ s->id, s->weight > 0 ? 1 + (uint32_t) (part * WEIGHT_SCALE) : 0 };
	}
}

static Status
balance_rules(const Together *t, SpreadState state)
{
	PlanShard *shards = calloc(t->n_shards + 1, sizeof *shards);
	Status st = ST_OK;

	if (shards == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory to plan for %zu shards", t->n_shards);
	weigh_room(t, state == SPREAD_DECLARED ? DECLARED_LEAST : 0, shards);
	for (size_t i = 0; i < t->rules->n && st == ST_OK; i++)
		if (t->rules->rule[i].state == state)
			st = balance(t, shards, (Round){ OF_RULE, &t->rules->rule[i] });
	free(shards);
	return st;
}

/*
 * If the shard s stays well above its share, sets t->obstacle to its largest piece. Spread pieces are small, so the
 * other pieces are the better explanation if the shard has enough of them.
 */
static void
find_obstacle(Together *t, const PlanShard *s)
{
	uint64_t share = share_of(t, s), has = bytes_at(t, s->id, (Round){ .of = OF_ALL });
	Round among = { .of = OF_UNSPREAD };
	const PlacedPiece *largest = NULL;

	if (s->weight == 0 || has <= share + share / UNEVEN_PART)
		return;
	if (bytes_at(t, s->id, among) < has - share)
		among.of = OF_ALL;
	for (const PlacedPiece *p = t->all.piece; p < t->all.piece + t->all.n; p++)
		if (p->plan.to == s->id && takes_part(p, among) &&
			(largest == NULL || p->plan.bytes > largest->plan.bytes))
			largest = p;
	t->obstacle = largest;
}

Status
shares_balance(Together *t)
{
	bool has_new_shard = false;

	for (const PlanShard *s = t->shards; s < t->shards + t->n_shards; s++) {
		has_new_shard |= s->weight > 0 && bytes_at(t, s->id, (Round){ .of = OF_ALL }) == 0;
		hold_back(t, s);
	}
	if (t->rules != NULL) {
		KV_TRY(balance(t, t->shards, (Round){ .of = OF_UNSPREAD }));
		KV_TRY(balance_rules(t, SPREAD_DECLARED));
		if (has_new_shard)
			KV_TRY(balance_rules(t, SPREAD_ASSUMED));
	}
	KV_TRY(balance(t, t->shards, (Round){ .of = OF_ALL }));
	for (size_t i = 0; i < t->n_shards && !t->empties; i++)
		find_obstacle(t, &t->shards[i]);
	return ST_OK;
}
