/*
 * rejoin_ranges.c - a restored shard makes its ranges agree with a later map.
 *
 * Ranges may have moved since the backup. The shard has to give up those that have left, and recover those that have
 * arrived, so that each key has exactly one owner.
 *
 * The shard's own *table* of ranges is changed by *steps*, the same log records as in an ordinary move. Each step
 * follows from the table and the map, so after a crash the work can simply begin again. Moves out of this shard have to
 * restart their copy. The mapper process runs this while the shard does not serve.
 */
#include "mapper_internal.h"

#include "common/elog.h"
#include "storage/shard.h"

static const Ownership *
own_table(void)
{
	uint64_t number;

	return shard_table(&number);
}

/*
 * Makes the moves out of this shard copy again from the start, because their targets may have copied writes that this
 * restored source lacks. It ends each attempt, and keeps deletions only from now on. The target's next attempt then
 * cannot resume its copy, and begins with WIPE.
 */
static Status
outdate_copies(uint32_t generation)
{
	for (uint32_t i = 0; i < own_table()->n; i++) {
		const OwnedRange r = own_table()->range[i];
		MoveStep s = { .kind = STEP_OUT,
					   .other = r.other,
					   .move = r.move,
					   .attempt = r.attempt + 1,
					   .start = r.start,
					   .end = ownership_end(own_table(), i) };
		uint64_t position;

		if (!range_is_here(&r) || r.attempt == ATTEMPT_OVER)
			continue;
		KV_TRY(kvstore_shard_step(generation, &s, MAPPER_TIMEOUT_MS, &position));
		s.kind = STEP_KEEP;
		s.position = position;
		KV_TRY(kvstore_shard_step(generation, &s, MAPPER_TIMEOUT_MS, &position));
	}
	return ST_OK;
}

/*
 * Logs a step of the rejoin. Logging succeeds even if the step has no effect, so this returns BUSY if the table has not
 * changed.
 */
static Status
take_step(uint32_t generation, const Coordinator *h, const MoveStep *s)
{
	uint64_t before = shard_number(), position;
	Buf range = { 0 };
	Status st = put_range(h, &s->start, &s->end, &range);

	if (st == ST_OK)
		st = kvstore_shard_step(generation, s, MAPPER_TIMEOUT_MS, &position);
	if (st == ST_OK && shard_number() == before)
		st = status_fail(ST_BUSY, "its range %.*s does not agree with the map yet", (int) range.len,
						 (const char *) range.data);
	if (st == ST_OK && (s->kind == STEP_GONE || s->kind == STEP_COMING))
		elog(LOG_LEVEL_WARNING, "the range %.*s moved to %s", (int) range.len, (const char *) range.data,
			 s->kind == STEP_GONE ? "another shard after the backup was made: that shard keeps it"
								  : "this shard after the backup was made: it asks the others for a copy");
	buf_free(&range);
	return st;
}

/*
 * Raises this shard's versions at most once in each generation. A round may be repeated often, and a shard can raise
 * its versions only a limited number of times.
 */
static Status
raise_once(uint32_t generation, const Coordinator *h, uint64_t others)
{
	static uint64_t raised_in = UINT64_MAX;

	if (raised_in != generation)
		KV_TRY(map_raise_versions(generation, h, others));
	raised_in = generation;
	return ST_OK;
}

/* Each move to this shard since the backup may have raised the versions of all its ranges, by any amount. */
Status
rejoin_ranges(uint32_t generation, const RejoinPlan *plan, bool is_empty, uint64_t others)
{
	MoveStep s;

	if (is_empty)
		KV_TRY(raise_once(generation, &plan->map, others));
	KV_TRY(map_overtake_versions(generation, others));
	while (rejoin_next_step(own_table(), plan, is_empty, &s)) {
		if (s.kind == STEP_COMING)
			KV_TRY(raise_once(generation, &plan->map, others));
		KV_TRY(take_step(generation, &plan->map, &s));
	}
	return outdate_copies(generation);
}

static bool
has_move(const Coordinator *h, uint64_t move)
{
	size_t n;
	const CoordinatorMove *m = coordinator_moves(h, &n);

	for (size_t i = 0; i < n; i++)
		if (m[i].move == move)
			return true;
	return false;
}

/*
 * A coordinator may be lost before any other shard has its map with a move to it. Then only the source knows of that
 * move.
 */
Status
rejoin_add_given_ranges(Coordinator *h)
{
	Cut start, end = { 0 };

	do {
		const OwnedRange *r;
		bool changed;

		start = end;
		end.len = 0;
		r = ownership_piece(own_table(), &start, &end);
		if (shard_map_piece(&h->map, &start, &end)->shard == map_self() && r->state == RANGE_GONE &&
			r->other == coordinator_id(&h->map) && !has_move(h, r->move))
			KV_TRY(coordinator_has(h, r->other, &start, &end, r->move, &changed));
	} while (end.len > 0);
	return ST_OK;
}
