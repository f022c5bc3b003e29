/*
 * space_shown.c - the plan in shared memory, and the questions that any process asks of it.
 */
#include <stddef.h>

#include "common/integer.h"
#include "ipc/epoch.h"
#include "kvstore_internal.h"
#include "storage/metadata.h"

#define PLANNED(field)                                                                                       \
	atomic_load_explicit(&kvs->space.plan[offsetof(SpacePlan, field) / sizeof(uint64_t)],                    \
						 memory_order_relaxed)

static_assert(sizeof(SpacePlan) == PLAN_WORDS * sizeof(uint64_t));

void
space_publish(const SpacePlan *plan)
{
	uint64_t words[PLAN_WORDS];

	memcpy(words, plan, sizeof words);
	/* The level comes last, so whoever sees it finds the figures that explain it. */
	for (size_t i = PLAN_WORDS; i-- > 0;)
		atomic_store(&kvs->space.plan[i], words[i]);
}

SpacePlan
space_published(void)
{
	uint64_t words[PLAN_WORDS];
	SpacePlan plan;

	for (size_t i = 0; i < PLAN_WORDS; i++)
		words[i] = atomic_load(&kvs->space.plan[i]);
	memcpy(&plan, words, sizeof plan);
	return plan;
}

SpaceLevel
space_level(void)
{
	return (SpaceLevel) PLANNED(level);
}

bool
kvstore_has_room(void)
{
	return space_level() == SPACE_AMPLE && !kvstore_metadata_is_full();
}

bool
space_gives_way(ClaimKind kind)
{
	return (PLANNED(giving_way) & claim_bit(kind)) != 0;
}

bool
space_awaits_release(void)
{
	return PLANNED(returning) != 0;
}

bool
space_slows_for_transfer(void)
{
	return PLANNED(set_aside) != 0 && PLANNED(write_rate) != 0;
}

/* On a busy machine the next plan can be late. Writers then reckon with the log that they have added since. */
uint64_t
space_write_rate(void)
{
	Lsn due = atomic_load(&kvs->space.check_due_at), at = wal_reserved(), end;
	uint64_t rate;

	if (due == 0 || at <= due)
		return PLANNED(write_rate);
	end = atomic_load(&kvs->space.room_ends_at);
	rate = space_plan_rate((end - min_u64(end, at)) * LOG_TIMES, PLANNED(tight_bytes));
	return rate != 0 ? rate : PLANNED(write_rate);
}

uint64_t
space_absent_most(void)
{
	return PLANNED(now_ms) != 0 ? PLANNED(absent_most) : UINT64_MAX;
}

bool
space_is_freed_by(uint64_t deleted, uint64_t linked_from_id)
{
	const Superversion *now;
	uint64_t dead;

	epoch_enter();
	now = atomic_load(&kvs->current);
	dead = now != nullptr ? lsm_collectable_bytes(now->version, linked_from_id) : 0;
	epoch_leave();
	return deleted + dead > PLANNED(last_bytes);
}

int64_t
space_planned_room(SpaceRoom room)
{
	return (int64_t) atomic_load(&kvs->space.plan[offsetof(SpacePlan, room) / sizeof(uint64_t) + room]);
}

bool
space_has_room_to_rewrite(uint64_t bytes)
{
	Lsn planned_at = atomic_load(&kvs->space.planned_at), at = wal_reserved();
	uint64_t since = at - min_u64(at, planned_at);

	return space_planned_room(ROOM_REWRITES) > (int64_t) (since + bytes) * LOG_TIMES;
}

Status
space_measure_rooms(int64_t rooms[ROOM_KINDS])
{
	SpacePlan plan = space_published();
	SpaceFacts facts;

	KV_TRY(space_gather_facts(&facts));
	plan = space_plan(&facts, &plan);
	memcpy(rooms, plan.room, sizeof plan.room);
	return ST_OK;
}
