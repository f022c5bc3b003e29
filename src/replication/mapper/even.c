/*
 * even.c - what has to move so that each shard has its share: asks all shards what they have, and plans.
 *
 * A backend or the mapper, at the home.
 */
#include <stdlib.h>

#include "mapper_internal.h"

#include "shard/together.h"
#include "storage/size_limit.h"

/*
 * Each slot counts for so much more than it has: a set that is nearly empty is divided by slots, for the data that will
 * come. Beside real data it does not matter.
 */
#define SLOT_COST 4096
#define NOTED_BYTES 131072 /* smaller pieces are never divided, which needs no explanation */
#define PIECE_HEAD 10

typedef struct Pieces {
	Buf placed; /* PlacedPiece[] */
	Buf joins;  /* Join[] */
	Buf quotas; /* Join[]: the prefixes that have to be one piece */
	Buf asked;  /* both lists as bytes */
} Pieces;

static Status
take_piece(const Home *h, Reader *r, uint16_t shard, Pieces *p)
{
	const uint8_t *head = reader_take(r, PIECE_HEAD), *start, *end;
	PlacedPiece place = { .plan.shard = shard };

	start = head != NULL && head[8] <= CUT_BYTES_MAX ? reader_take(r, head[8]) : NULL;
	end = start != NULL && head[9] <= CUT_BYTES_MAX ? reader_take(r, head[9]) : NULL;
	if (end == NULL)
		return status_fail(ST_CLOSED, "its pieces are cut off");
	place.plan.bytes = get_u64(head) + (h->map.placement == PLACEMENT_HASHED ? SLOT_COST : 0);
	place.start.len = head[8];
	memcpy(place.start.bytes, start, head[8]);
	place.end.len = head[9];
	memcpy(place.end.bytes, end, head[9]);
	return buf_append(&p->placed, &place, sizeof place);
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
		st = map_pieces(slice_buf(&p->asked), &own);
		answer = slice_buf(&own);
	} else
		st = map_call(&link, s->addresses, PROTO_MAP_PIECES, slice_buf(&p->asked), &answer);
	r = st == ST_OK ? reader_of(answer.data, answer.len) : reader_of(NULL, 0);
	while (st == ST_OK && reader_left(&r) > 0)
		st = take_piece(h, &r, s->id, p);
	link_close(&link);
	buf_free(&own);
	return st == ST_OK ? ST_OK
					   : status_prefix(st, "shard %.*s", (int) s->name.len, (const char *) s->name.data);
}

static int
by_start(const void *a, const void *b)
{
	const PlacedPiece *x = a, *y = b;

	return slice_cmp(cut_slice(&x->start), cut_slice(&y->start));
}

static bool
is_in_one_shard(const ShardMap *map, Slice prefix)
{
	size_t n;
	const ShardRange *r = shard_map_ranges(map, &n);

	for (size_t i = 1; i < n; i++)
		if (r[i].shard != r[i - 1].shard && r[i].start.len > prefix.len &&
			slice_has_prefix(r[i].start, prefix))
			return false;
	return true;
}

/*
 * With ordered keys, each shard allows a whole quota. A quota that is divided already is not gathered, because its keys
 * may exceed its limit or one shard's disk.
 */
static Status
collect_quotas(const ShardMap *map, Buf *quotas)
{
	const SizeLimits *t = size_limits();

	for (const SizeLimit *l = t->limit; l < t->limit + t->n && map->placement == PLACEMENT_ORDERED; l++) {
		Join j = join_of_prefixes(JOIN_USED, size_limit_prefix(l), size_limit_prefix(l));

		if (l->kind == LIMIT_QUOTA && l->space == KEYSPACE_USER && l->len > 0 &&
			is_in_one_shard(map, size_limit_prefix(l)))
			KV_TRY(buf_append(quotas, &j, sizeof j));
	}
	return ST_OK;
}

/* Has a quota keys both from `start` on and before `end`? */
static bool
meets_quota(const Buf *quotas, const Cut *start, const Cut *end)
{
	size_t n;
	const Join *j = joins_of(quotas, &n);

	for (size_t i = 0; i < n; i++)
		if (family_overlaps(&j[i].family[0], start, end))
			return true;
	return false;
}

/* A shard also cuts at the bounds of its ranges, and one of an earlier release cuts anywhere. */
static void
unite_quotas(Pieces *p)
{
	PlacedPiece *piece = (PlacedPiece *) (void *) p->placed.data, *last = piece;

	for (size_t i = 1; i < p->placed.len / sizeof *piece; i++) {
		if (last->plan.shard == piece[i].plan.shard &&
			slice_eq(cut_slice(&last->end), cut_slice(&piece[i].start)) &&
			meets_quota(&p->quotas, &piece[i].start, &last->end)) {
			last->end = piece[i].end;
			last->plan.bytes += piece[i].plan.bytes;
		} else {
			*++last = piece[i];
		}
	}
	p->placed.len = (size_t) (last + 1 - piece) * sizeof *piece;
}

static Status
ask_all(const Home *h, Pieces *p, Buf *shards)
{
	size_t n;
	const ShardInfo *s = shard_map_shards(&h->map, &n);

	KV_TRY(joins_collect(h, &p->joins));
	KV_TRY(joins_encode(&p->joins, &p->asked));
	KV_TRY(collect_quotas(&h->map, &p->quotas));
	KV_TRY(joins_encode(&p->quotas, &p->asked));
	for (size_t i = 0; i < n; i++) {
		PlanShard one = { s[i].id, home_shards(h)[i].weight };

		if (!home_shards(h)[i].founded)
			continue;
		KV_TRY(buf_append(shards, &one, sizeof one));
		if (home_ranges_of(h, s[i].id) > 0)
			KV_TRY(pieces_of(h, &s[i], p));
	}
	if (p->placed.len > 0) { /* one shard may have ranges between another's */
		qsort(p->placed.data, p->placed.len / sizeof(PlacedPiece), sizeof(PlacedPiece), by_start);
		unite_quotas(p);
	}
	return ST_OK;
}

static const char *
why_undivided(const PlacedPiece *p, const Buf *quotas)
{
	if (p->joined)
		return "has keys that are used or pinned together: see kvctl shard pins";
	if (meets_quota(quotas, &p->start, &p->end))
		return "has a quota: kvctl shard move can divide it, but each shard then allows the whole limit";
	return "cannot be divided: it has a large key, one {tag}, or the databases 1 to 15";
}

static Status
put_notes(const Home *h, const Together *t, const Buf *quotas, Buf *notes)
{
	const PlacedPiece *p = t->obstacle;

	if (p != NULL && p->plan.bytes >= NOTED_BYTES) {
		KV_TRY(buf_printf(notes, "The shards stay uneven, because "));
		KV_TRY(put_range(h, &p->start, &p->end, notes));
		KV_TRY(buf_printf(notes, " (%llu kB) %s.%s", (unsigned long long) p->plan.bytes / 1024,
						  why_undivided(p, quotas), t->parted != NULL ? " " : ""));
	}
	if (t->parted == NULL)
		return ST_OK;
	KV_TRY(buf_printf(notes, "The keys that belong with "));
	KV_TRY(put_range(h, &t->parted->start, &t->parted->end, notes));
	return buf_printf(notes, " need several moves, and their transactions are refused in between.");
}

static Status
plan_pieces(Home *h, const Pieces *p, const Buf *shards, Buf *notes)
{
	Together t = { .shards = (const PlanShard *) (const void *) shards->data,
				   .n_shards = shards->len / sizeof(PlanShard),
				   .piece = (PlacedPiece *) (void *) p->placed.data,
				   .n = p->placed.len / sizeof(PlacedPiece) };

	KV_TRY(plan_together(&t, &p->joins));
	KV_TRY(put_notes(h, &t, &p->quotas, notes));
	return together_add_moves(&t, h->map.placement == PLACEMENT_HASHED ? SLOT_COST : 0, h);
}

Status
even_plan(Home *h, Buf *notes)
{
	Pieces p = { 0 };
	Buf shards = { 0 };
	Status st = ask_all(h, &p, &shards);

	if (st == ST_OK && p.placed.len > 0)
		st = plan_pieces(h, &p, &shards, notes);
	buf_free(&p.placed);
	buf_free(&p.joins);
	buf_free(&p.quotas);
	buf_free(&p.asked);
	buf_free(&shards);
	return st;
}
