/*
 * rejoin.c - a restored shard makes its ranges agree with a later map.
 *
 * The mapper, while the shard does not serve. After a stop between any two steps, it can begin again.
 */
#include "mapper_internal.h"

#include "common/elog.h"
#include "storage/shard.h"

static Cut
cut_of(Slice bound)
{
	Cut c = { .len = (uint8_t) (bound.len < CUT_BYTES_MAX ? bound.len : CUT_BYTES_MAX) };

	if (c.len > 0)
		memcpy(c.bytes, bound.data, c.len);
	return c;
}

static Status
log_step(uint32_t generation, MoveStep *s, StepKind kind, uint64_t *position)
{
	s->kind = kind;
	return kvstore_shard_step(generation, s, MAPPER_TIMEOUT_MS, position);
}

static OwnedRange
range_of(const MoveStep *s)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);

	return o->range[ownership_at(o, &s->start)];
}

/* A step that does not hold is no error, so the result is checked. */
static Status
conclude(const Home *h, const MoveStep *s, RangeState wanted, const char *what)
{
	Buf range = { 0 };
	Status st = put_range(h, &s->start, &s->end, &range);

	if (st == ST_OK && range_of(s).state != wanted)
		st = status_fail(ST_BUSY, "its range %.*s does not agree with the map yet", (int) range.len,
						 (const char *) range.data);
	if (st == ST_OK)
		elog(LOG_LEVEL_WARNING, "the range %.*s %s", (int) range.len, (const char *) range.data, what);
	buf_free(&range);
	return st;
}

static Status
give_up(uint32_t generation, const Home *h, MoveStep *s)
{
	uint64_t position;

	s->attempt = ATTEMPT_OVER - 1;
	KV_TRY(log_step(generation, s, STEP_OUT, &position));
	KV_TRY(log_step(generation, s, STEP_FREEZE, &position));
	s->position = range_of(s).freeze; /* an earlier try may have frozen it */
	KV_TRY(log_step(generation, s, STEP_GONE, &position));
	return conclude(h, s, RANGE_GONE,
					"moved to another shard after the backup was made: that shard keeps it");
}

static Status
take_empty(uint32_t generation, const Home *h, MoveStep *s)
{
	MoveStep earlier = { .move = range_of(s).move, .start = s->start, .end = s->end };
	uint64_t position;

	if (range_of(s).state == RANGE_COMING && earlier.move != s->move)
		KV_TRY(log_step(generation, &earlier, STEP_FORGET, &position));
	KV_TRY(log_step(generation, s, STEP_COMING, &position));
	s->attempt = position;
	KV_TRY(log_step(generation, s, STEP_WIPE, &position));
	KV_TRY(log_step(generation, s, STEP_OWN, &position));
	return conclude(
		h, s, RANGE_OWNED,
		"moved to this shard after the backup was made, so it is empty now: kvctl restore brings its "
		"keys back from the backups");
}

/*
 * The target of a move may have copied writes that the restored source lacks. So the source ends the attempt, and keeps
 * deletions only from now on. The target's next attempt then cannot go on with its copy, and begins with WIPE.
 */
static Status
outdate_copy(uint32_t generation, const Home *h, MoveStep *s)
{
	const OwnedRange r = range_of(s);
	uint64_t position;

	(void) h;
	s->move = r.move;
	s->other = r.other;
	s->attempt = r.attempt + 1;
	KV_TRY(log_step(generation, s, STEP_OUT, &position));
	s->position = position;
	return log_step(generation, s, STEP_KEEP, &position);
}

typedef enum Piece { PIECE_AGREES, PIECE_MOVES_OUT, PIECE_HAS_LEFT, PIECE_HAS_ARRIVED } Piece;

/* The places from s->start on that lie in one range of the table and in one of the map: sets the rest of s. */
static Piece
compare_piece(const Home *h, MoveStep *s)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);
	uint32_t i = ownership_at(o, &s->start);
	size_t n, j = shard_map_find(&h->map, slice_of(NULL, 0), cut_slice(&s->start));
	const ShardRange *mapped = shard_map_ranges(&h->map, &n) + j;
	const OwnedRange *r = &o->range[i];
	bool here = r->state == RANGE_OWNED || r->state == RANGE_LEAVING;
	bool map_is_newer = mapped->move > r->move || (mapped->move == r->move && r->attempt != ATTEMPT_OVER);

	s->end = i + 1 < o->n ? r[1].start : (Cut){ 0 };
	if (here && r->attempt != ATTEMPT_OVER && !map_is_newer)
		return PIECE_MOVES_OUT;
	if (j + 1 < n && (s->end.len == 0 || slice_cmp(mapped[1].start, cut_slice(&s->end)) < 0))
		s->end = cut_of(mapped[1].start);
	if (!map_is_newer || here == (mapped->shard == o->self))
		return PIECE_AGREES;
	s->move = mapped->move;
	s->other = mapped->shard;
	return here ? PIECE_HAS_LEFT : PIECE_HAS_ARRIVED;
}

typedef Status (*PieceVisit)(uint32_t generation, const Home *h, MoveStep *s);

static Status
each_piece(uint32_t generation, const Home *h, Piece kind, PieceVisit visit)
{
	MoveStep s = { 0 };

	do {
		s = (MoveStep){ .start = s.end };
		if (compare_piece(h, &s) == kind)
			KV_TRY(visit(generation, h, &s));
	} while (s.end.len > 0);
	return ST_OK;
}

bool
rejoin_ranges_agree(const Home *h)
{
	MoveStep s = { 0 };

	do {
		s = (MoveStep){ .start = s.end };
		if (compare_piece(h, &s) >= PIECE_HAS_LEFT)
			return false;
	} while (s.end.len > 0);
	return true;
}

static bool
has_move(const Home *h, uint64_t move)
{
	size_t n;
	const HomeMove *m = home_moves(h, &n);

	for (size_t i = 0; i < n; i++)
		if (m[i].move == move)
			return true;
	return false;
}

/* A home may be lost before anybody has its map with a move to it. Then only the source knows of that move. */
Status
rejoin_add_given_ranges(Home *h)
{
	MoveStep s = { 0 };

	do {
		size_t n, at = shard_map_find(&h->map, slice_of(NULL, 0), cut_slice(&s.end));
		bool is_mapped_here = shard_map_ranges(&h->map, &n)[at].shard == map_self(), changed;
		OwnedRange r;

		s = (MoveStep){ .start = s.end };
		r = range_of(&s);
		if (compare_piece(h, &s) == PIECE_AGREES && is_mapped_here && r.state == RANGE_GONE &&
			r.other == home_id(&h->map) && !has_move(h, r.move))
			KV_TRY(home_has(h, r.other, &s.start, &s.end, r.move, &changed));
	} while (s.end.len > 0);
	return ST_OK;
}

/* A range that is taken passes the number of its move to its neighbours. So those that have left go first. */
Status
rejoin_ranges(uint32_t generation, const Home *h)
{
	KV_TRY(each_piece(generation, h, PIECE_MOVES_OUT, outdate_copy));
	KV_TRY(each_piece(generation, h, PIECE_HAS_LEFT, give_up));
	return each_piece(generation, h, PIECE_HAS_ARRIVED, take_empty);
}
