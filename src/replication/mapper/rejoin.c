/*
 * rejoin.c - a restored shard takes its place among shards that may know a later state than its own.
 *
 * The mapper, before the shard serves.
 */
#include "mapper_internal.h"

#include "common/elog.h"
#include "storage/shard.h"

/* Moves that began after the backup have numbers that the restored home does not know. */
#define MOVES_SKIPPED 1000

void
rejoin_as_home(Home *h, bool restored)
{
	uint64_t now = clock_wall_ms();

	/* Other shards take only a map with a higher version, and may have any that the original gave. */
	h->map.version = now > h->map.version ? now : h->map.version + 1;
	if (restored)
		h->last_move += MOVES_SKIPPED;
	announce_begin();
}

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

static Status
warn(const Home *h, const MoveStep *s, const char *what)
{
	Buf range = { 0 };
	Status st = put_range(h, &s->start, &s->end, &range);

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
	s->position = position;
	KV_TRY(log_step(generation, s, STEP_GONE, &position));
	return warn(h, s, "moved to another shard after the backup was made: that shard keeps it");
}

static Status
take_empty(uint32_t generation, const Home *h, MoveStep *s)
{
	uint64_t position;

	KV_TRY(log_step(generation, s, STEP_COMING, &position));
	s->attempt = position;
	KV_TRY(log_step(generation, s, STEP_WIPE, &position));
	KV_TRY(log_step(generation, s, STEP_OWN, &position));
	return warn(h, s,
				"moved to this shard after the backup was made, so it is empty now: kvctl restore brings its "
				"keys back from the backups");
}

/*
 * The target of a move may have copied writes that the restored source lacks. So the source ends the attempt, and keeps
 * deletions only from now on. The target's next attempt then cannot go on with its copy, and begins with WIPE.
 */
static Status
outdate_copy(uint32_t generation, const OwnedRange *r, MoveStep *s)
{
	uint64_t position;

	s->move = r->move;
	s->other = r->other;
	s->attempt = r->attempt + 1;
	KV_TRY(log_step(generation, s, STEP_OUT, &position));
	s->position = position;
	return log_step(generation, s, STEP_KEEP, &position);
}

/* The places from s->start on that lie in one range of the table and in one of the map: sets s->end. */
static Status
rejoin_piece(uint32_t generation, const Home *h, MoveStep *s)
{
	uint64_t number;
	const Ownership *o = shard_table(&number);
	uint32_t i = ownership_find(o, slice_of(NULL, 0), cut_slice(&s->start));
	size_t n, j = shard_map_find(&h->map, slice_of(NULL, 0), cut_slice(&s->start));
	const ShardRange *mapped = shard_map_ranges(&h->map, &n) + j;
	const OwnedRange *r = &o->range[i];
	bool here = r->state == RANGE_OWNED || r->state == RANGE_LEAVING;
	bool map_is_newer = mapped->move > r->move || (mapped->move == r->move && r->attempt != ATTEMPT_OVER);

	s->end = i + 1 < o->n ? r[1].start : (Cut){ 0 };
	if (here && r->attempt != ATTEMPT_OVER && !map_is_newer)
		return outdate_copy(generation, r, s);
	if (j + 1 < n && (s->end.len == 0 || slice_cmp(mapped[1].start, cut_slice(&s->end)) < 0))
		s->end = cut_of(mapped[1].start);
	if (!map_is_newer || here == (mapped->shard == o->self))
		return ST_OK;
	s->move = mapped->move;
	s->other = mapped->shard;
	return here ? give_up(generation, h, s) : take_empty(generation, h, s);
}

Status
rejoin_ranges(uint32_t generation, const Home *h)
{
	Cut start = { 0 };

	do {
		MoveStep s = { .start = start };

		KV_TRY(rejoin_piece(generation, h, &s));
		start = s.end;
	} while (start.len > 0);
	return ST_OK;
}
