/*
 * clean_up.c - decides when a shard deletes its copy of a range that has moved away (shard/clean_up.h).
 *
 * The copy takes space, but is needed if a replica of the new owner that lacks the range is promoted. The new owner
 * asks for the deletion only if it is a single node, and may die before it asks. So the former owner decides by itself.
 *
 * It deletes the data (DROP) once the shard map shows the move, and the new owner's voters and standbys have the range.
 * The entry that says where the range went still redirects requests, so it is removed (LOSE) only when the shard's
 * table of ranges grows long.
 */
#include "shard/clean_up.h"

#define TABLE_LONG (OWNERSHIP_RANGES_MAX / 2)

bool
shard_copy_is_spare(const Ownership *o, uint32_t i, const ShardMap *m, RangeIsSafe is_safe, void *arg)
{
	const OwnedRange *r = &o->range[i];
	Cut start, end = r->start, last = ownership_end(o, i);

	do {
		const ShardRange *mapped;

		start = end;
		end = last;
		mapped = shard_map_piece(m, &start, &end);
		if (mapped->shard == o->self || mapped->move < r->move ||
			(!r->dropped && !is_safe(arg, mapped->shard, &start, &end, r->move)))
			return false;
	} while (!slice_eq(cut_slice(&end), cut_slice(&last)));
	return true;
}

bool
shard_clean_up(const Ownership *o, const ShardMap *m, RangeIsSafe is_safe, void *arg, MoveStep *next)
{
	for (uint32_t i = 0; i < o->n; i++) {
		const OwnedRange *r = &o->range[i];

		if (r->state != RANGE_GONE || (r->dropped && o->n < TABLE_LONG) ||
			!shard_copy_is_spare(o, i, m, is_safe, arg))
			continue;
		*next = (MoveStep){ .kind = r->dropped ? STEP_LOSE : STEP_DROP,
							.move = r->move,
							.start = r->start,
							.end = ownership_end(o, i) };
		return true;
	}
	return false;
}
