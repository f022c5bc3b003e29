/*
 * even.c - what has to move so that each shard has its share: asks all shards what they have, and plans.
 *
 * A backend or the mapper, at the home.
 */
#include <stdlib.h>

#include "mapper_internal.h"

#include "shard/plan.h"

/*
 * Each slot counts for so much more than it has: a set that is nearly empty is divided by slots, for the data that will
 * come. Beside real data it does not matter.
 */
#define SLOT_COST 4096
#define PIECE_HEAD 10

typedef struct Piece {
	Cut start, end;
} Piece;

typedef struct Pieces {
	Buf places;  /* Piece[] */
	Buf planned; /* PlanPiece[], the same ones */
} Pieces;

static Status
take_piece(const Home *h, Reader *r, uint16_t shard, Pieces *p)
{
	const uint8_t *head = reader_take(r, PIECE_HEAD), *start, *end;
	PlanPiece size = { .shard = shard };
	Piece place = { 0 };

	start = head != NULL && head[8] <= CUT_MAX ? reader_take(r, head[8]) : NULL;
	end = start != NULL && head[9] <= CUT_MAX ? reader_take(r, head[9]) : NULL;
	if (end == NULL)
		return status_fail(ST_CLOSED, "its pieces are cut off");
	size.bytes = get_u64(head) + (h->map.placement == PLACEMENT_HASHED ? SLOT_COST : 0);
	place.start.len = head[8];
	memcpy(place.start.bytes, start, head[8]);
	place.end.len = head[9];
	memcpy(place.end.bytes, end, head[9]);
	KV_TRY(buf_append(&p->places, &place, sizeof place));
	return buf_append(&p->planned, &size, sizeof size);
}

static Status
pieces_of(const Home *h, const ShardInfo *s, Pieces *p)
{
	ShardLink link = SHARD_LINK_CLOSED;
	Buf own = { 0 };
	Slice answer;
	Status st;
	Reader r;

	if (s->id == home_id(&h->map)) {
		st = map_pieces(&own);
		answer = slice_buf(&own);
	} else
		st = map_call(&link, s->addresses, PROTO_MAP_PIECES, slice_of(NULL, 0), &answer);
	r = st == ST_OK ? reader_of(answer.data, answer.len) : reader_of(NULL, 0);
	while (st == ST_OK && reader_left(&r) > 0)
		st = take_piece(h, &r, s->id, p);
	link_close(&link);
	buf_free(&own);
	return st == ST_OK ? ST_OK
					   : status_prefix(st, "shard %.*s", (int) s->name.len, (const char *) s->name.data);
}

typedef struct Place {
	Piece place;
	PlanPiece size;
} Place;

static int
by_start(const void *a, const void *b)
{
	const Place *x = a, *y = b;

	return slice_cmp(slice_of(x->place.start.bytes, x->place.start.len),
					 slice_of(y->place.start.bytes, y->place.start.len));
}

/* Shards give theirs in order, but one may have ranges between another's. */
static Status
sort(Pieces *p)
{
	size_t n = p->places.len / sizeof(Piece);
	Piece *place = (Piece *) (void *) p->places.data;
	PlanPiece *size = (PlanPiece *) (void *) p->planned.data;
	Place *all = calloc(n + 1, sizeof *all);

	if (all == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory to plan with %zu pieces", n);
	for (size_t i = 0; i < n; i++)
		all[i] = (Place){ place[i], size[i] };
	qsort(all, n, sizeof *all, by_start);
	for (size_t i = 0; i < n; i++) {
		place[i] = all[i].place;
		size[i] = all[i].size;
	}
	free(all);
	return ST_OK;
}

static Status
ask_all(const Home *h, Pieces *p, Buf *shards)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(&h->map, &n);

	for (size_t i = 0; i < n; i++) {
		PlanShard one = { s[i].id, home_shards(h)[i].weight };

		if (!home_shards(h)[i].founded)
			continue;
		KV_TRY(buf_append(shards, &one, sizeof one));
		if (home_ranges_of(h, s[i].id) > 0)
			KV_TRY(pieces_of(h, &s[i], p));
	}
	return sort(p);
}

/* A run of pieces as moves: one, unless something lies between them that is on its way already. */
static Status
add_moves(Home *h, const Pieces *p, const PlannedMove *m)
{
	const Piece *place = (const Piece *) (const void *) p->places.data + m->first;
	const PlanPiece *size = (const PlanPiece *) (const void *) p->planned.data + m->first;
	uint64_t cost = h->map.placement == PLACEMENT_HASHED ? SLOT_COST : 0, bytes = 0;
	size_t from = 0;

	for (size_t i = 0; i < m->n; i++) {
		bytes += size[i].bytes - cost;
		if (i + 1 < m->n && memcmp(&place[i].end, &place[i + 1].start, sizeof place->end) == 0)
			continue;
		if (h->moves.len / sizeof(HomeMove) == HOME_MOVES_MAX)
			return ST_OK; /* the rest is planned when these are done */
		KV_TRY(home_move(h, &place[from].start, &place[i].end, m->to, bytes));
		from = i + 1;
		bytes = 0;
	}
	return ST_OK;
}

Status
even_plan(Home *h)
{
	Pieces p = { 0 };
	Buf shards = { 0 }, moves = { 0 };
	Status st = ask_all(h, &p, &shards);

	if (st == ST_OK && p.planned.len > 0)
		st = plan_balance((const PlanShard *) (const void *) shards.data, shards.len / sizeof(PlanShard),
						  (PlanPiece *) (void *) p.planned.data, p.planned.len / sizeof(PlanPiece), &moves);
	for (size_t i = 0; st == ST_OK && i < moves.len / sizeof(PlannedMove); i++)
		st = add_moves(h, &p, (const PlannedMove *) (const void *) moves.data + i);
	if (st == ST_BAD_REQUEST &&
		h->moves.len > 0) /* a table is full: the rest is planned when these are done */
		st = ST_OK;
	buf_free(&p.places);
	buf_free(&p.planned);
	buf_free(&shards);
	buf_free(&moves);
	return st;
}
