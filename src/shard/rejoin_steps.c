/*
 * rejoin_steps.c - the steps by which a restored shard makes its table agree with a later map.
 *
 * Key ranges may have moved since the backup, so the shard's own *table* of ranges is outdated. It has to give up those
 * that the shard map now assigns to others, and take those that have arrived (shard/rejoin.h).
 *
 * It uses the ordinary steps of a move, with the shard playing both sides. Each follows from the table alone, so the
 * caller may stop after any of them.
 */
#include "shard/rejoin.h"

/*
 * The attempt number of a rejoin's steps. No mover's attempt is newer, so a mover from before the restore cannot
 * interfere.
 */
#define REJOIN_ATTEMPT (ATTEMPT_OVER - 1)

/* Has the move with this number taken or brought the range r, without the table showing it? */
static bool
is_news(uint64_t move, const OwnedRange *r)
{
	return move > r->move || (move == r->move && r->attempt != ATTEMPT_OVER);
}

/*
 * Sets s to the next of the steps OUT, FREEZE and GONE that give the range away. They name no target, so other shards
 * can tell this copy, which is from a backup, from that of a real handover.
 */
static bool
give_away(const OwnedRange *r, uint64_t move, MoveStep *s)
{
	bool has_begun = r->move == move && r->attempt == REJOIN_ATTEMPT;

	s->kind = !has_begun ? STEP_OUT : r->state == RANGE_OWNED ? STEP_FREEZE : STEP_GONE;
	s->move = move;
	s->attempt = REJOIN_ATTEMPT;
	s->position = s->kind == STEP_GONE ? r->freeze : 0;
	return true;
}

static bool
end_as(StepKind kind, const OwnedRange *r, MoveStep *s)
{
	s->kind = kind;
	s->move = r->move;
	return true;
}

/*
 * Chooses the step for keys that lie within one range of the table, of the plan's map, and of the plan's `given`.
 * Returns false if no step is needed.
 */
static bool
step_for(const Ownership *o, const OwnedRange *r, const ShardRange *mapped, uint64_t given, MoveStep *s)
{
	if (!is_news(mapped->move, r) || (range_is_salvaged(o, r) && mapped->shard == o->self))
		return false;
	if (r->state == RANGE_COMING && r->move < mapped->move)
		return end_as(STEP_FORGET, r, s);
	if (mapped->shard != o->self)
		return range_is_here(r) && give_away(r, mapped->move, s);
	/*
	 * A range that is here gets a higher number in the map as soon as a neighbour arrives. Only a shard that keeps a
	 * copy shows that the range itself has left and come back.
	 */
	if (range_is_here(r) && given > 1 && is_news(given - 1, r))
		return give_away(r, given - 1, s);
	if (range_is_here(r))
		return r->attempt != ATTEMPT_OVER && end_as(STEP_END, r, s);
	s->kind = STEP_COMING;
	s->move = mapped->move;
	s->other = range_is_kept(r) ? o->self : 0;
	return true;
}

bool
rejoin_next_step(const Ownership *o, const RejoinPlan *plan, bool is_empty, MoveStep *next)
{
	MoveStep s = { 0 };

	do {
		const OwnedRange *r;
		const ShardRange *mapped, *given;

		s = (MoveStep){ .start = s.end };
		r = ownership_piece(o, &s.start, &s.end);
		mapped = shard_map_piece(&plan->map.map, &s.start, &s.end);
		given = shard_map_piece(&plan->given.map, &s.start, &s.end);
		/* An empty shard drops its kept ranges, so that no other shard takes them for a copy of the data. */
		if (is_empty && range_is_kept(r) ? end_as(STEP_DROP, r, &s)
										 : step_for(o, r, mapped, given->move, &s)) {
			*next = s;
			return true;
		}
	} while (s.end.len > 0);
	return false;
}
