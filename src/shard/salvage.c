/*
 * salvage.c - chooses among the copies that other shards keep of a range.
 *
 * A shard that was restored or promoted may lack a range that had moved to it. A former owner may not have deleted
 * that range yet, so it can be copied again (shard/salvage.h).
 *
 * The range may have passed through several shards, so their tables of ranges are compared, and the newest copy wins.
 * If one of them still serves the range, the caller has to wait. The tables have different bounds, so a choice may
 * cover only the first part of the range.
 */
#include "shard/salvage.h"

/*
 * Is the copy of shard `a_id` newer than that of shard `b_id`? A copy without a target is a backup's, which a restored
 * shard has given away. Its move number says nothing about its age.
 */
static bool
is_newer(const OwnedRange *a, uint16_t a_id, const OwnedRange *b, uint16_t b_id)
{
	if ((a->other == 0) == (b->other == 0))
		return a->move > b->move;
	return a->other == 0 ? b->other == a_id : a->other != b_id;
}

/*
 * Chooses the best copy of the key at `sort_key`, and lowers out->end to the next bound in any table. Returns the table
 * entry that has decided, or NULL.
 */
static const OwnedRange *
choose_at(const Ownership *const *tables, size_t n, const Cut *sort_key, Salvage *out)
{
	const OwnedRange *best = NULL;

	out->verdict = SALVAGE_NOTHING;
	out->shard = 0;
	for (size_t i = 0; i < n && out->verdict != SALVAGE_WAIT; i++) {
		const OwnedRange *r = ownership_piece(tables[i], sort_key, &out->end);

		if (range_is_here(r) ||
			(range_is_kept(r) && (best == NULL || is_newer(r, tables[i]->self, best, out->shard)))) {
			out->verdict = range_is_here(r) ? SALVAGE_WAIT : SALVAGE_COPY;
			out->shard = tables[i]->self;
			best = r;
		}
	}
	return best;
}

Salvage
salvage_choose(const Ownership *const *tables, size_t n, const Cut *start, const Cut *end)
{
	Salvage chosen = { .end = *end };
	const OwnedRange *decided = choose_at(tables, n, start, &chosen);

	while (!slice_eq(cut_slice(&chosen.end), cut_slice(end))) {
		Salvage next = { .end = *end };

		if (choose_at(tables, n, &chosen.end, &next) != decided)
			break;
		chosen.end = next.end;
	}
	return chosen;
}
