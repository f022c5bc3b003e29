/*
 * shared_version.c - decides which of two shards has the newer users, login mode, size limits and spread rules.
 *
 * *Spread rules* say which key prefixes may be divided among shards. Each shard has a copy of all this state, and one
 * that was restored from a backup must not bring back a deleted user. So the coordinator shard gives each change a
 * higher number (shard/shared_version.h).
 *
 * A coordinator that was not restored wins, unless the other's number is higher. Otherwise the higher number wins, and
 * a change that has no number yet counts by its time. The numbers follow the wall clock, so the two can be compared.
 */
#include "shard/shared_version.h"

static bool
is_authority(const SharedVersion *v)
{
	return v->is_coordinator && !v->is_restored;
}

/*
 * Does v have a higher number than the coordinator? A coordinator without a number has not made one yet, so no shard
 * counts as ahead of it.
 */
static bool
is_ahead(const SharedVersion *v, const SharedVersion *coordinator)
{
	return coordinator->number != 0 && v->number > coordinator->number;
}

static uint64_t
rank_of(const SharedVersion *v)
{
	return v->is_changed && v->changed_ms > v->number ? v->changed_ms : v->number;
}

bool
shared_supersedes(const SharedVersion *theirs, const SharedVersion *own)
{
	if (is_authority(theirs))
		return !is_ahead(own, theirs);
	if (is_authority(own))
		return is_ahead(theirs, own);
	if (rank_of(theirs) != rank_of(own))
		return rank_of(theirs) > rank_of(own);
	if (theirs->number != 0 && theirs->number == own->number && theirs->is_changed != own->is_changed)
		return theirs->is_changed;
	/* The numbers cannot decide. A shard that was never lost does not go back in time. */
	if (theirs->is_restored != own->is_restored)
		return own->is_restored;
	return theirs->is_coordinator;
}

uint64_t
shared_next_number(uint64_t number, uint64_t wall_ms)
{
	return wall_ms > number ? wall_ms : number + 1;
}
