/*
 * space_compaction.c - the claims of the compaction worker, and the room that it gets.
 */
#include "common/integer.h"
#include "kvstore_internal.h"
#include "port/clock.h"

/* The inputs of a compaction are closed about so long after their last reader has left, and at most after RETURN_MS. */
#define CLOSE_MS 250
#define RETURN_MS 2000
/* The node is at rest if it writes less than this part of a memtable in REST_MS. */
#define REST_PART 64
#define REST_MS 2000
/* The worker counts as working for so long after its last work, because more often follows. */
#define WORK_MS 1000

static CopyLinks links;

void
space_claim_links(CopyLinks now)
{
	links = now;
	atomic_store(&kvs->space.linked, !now.exist                ? LINKED_NONE
									 : now.released_below != 0 ? LINKED_VALUES
															   : LINKED_ALL);
}

void
space_note_work(bool is_working)
{
	static uint64_t until_ms;

	if (is_working)
		until_ms = clock_mono_ms() + WORK_MS;
	/* The progress of a copy or a backup frees space, too. */
	atomic_store_explicit(&kvs->space.is_working, links.exist || clock_mono_ms() < until_ms,
						  memory_order_relaxed);
}

/* A compaction gives back as much as it has written, but only when its input files are closed. */
void
space_note_compaction(void)
{
	static uint64_t noted_ms, retired_ms;
	uint64_t now_ms = clock_mono_ms(), borrowed;
	LsmRunning running;

	lsm_running(&running);
	borrowed = running.out + lsm_collecting_bytes();
	if (lsm_has_retired())
		retired_ms = now_ms;
	if (borrowed < atomic_load(&kvs->space.borrowed) && now_ms < max_u64(noted_ms, retired_ms) + CLOSE_MS &&
		now_ms < noted_ms + RETURN_MS)
		return;
	atomic_store(&kvs->space.borrowed, borrowed);
	noted_ms = now_ms;
}

bool
space_is_at_rest(void)
{
	static uint64_t since_ms;
	static Lsn applied_then;
	static bool was_quiet;
	uint64_t now_ms = clock_mono_ms();
	bool is_quiet = kvstore_applied() - applied_then < config_flush_bytes() / REST_PART;

	if (!is_quiet || now_ms - since_ms >= REST_MS) {
		was_quiet = is_quiet && since_ms != 0;
		since_ms = now_ms;
		applied_then = kvstore_applied();
	}
	return was_quiet;
}

/* Returns true if an absent member needs room here, for its log or for its next attempt to copy the tables. */
static bool
is_room_wanted(const SpacePlan *plan)
{
	static uint64_t until_ms;

	if (space_gives_way(CLAIM_JOINER))
		until_ms = clock_mono_ms() + SPACE_NEXT_COPY_MS;
	return plan->absent_alone != 0 || clock_mono_ms() < until_ms;
}

/* If the free space cannot be measured, compactions go on without a bound. The WAL writer reports that failure. */
void
space_for_compaction(LsmCompactOptions *options)
{
	SpacePlan plan = space_published();
	int64_t rooms[ROOM_KINDS] = { 0 };
	bool is_known = space_measure_rooms(rooms) == ST_OK;

	options->room = rooms[ROOM_COMPACTION] > 0 ? (uint64_t) rooms[ROOM_COMPACTION] : is_known;
	options->space = (LsmSpace){ .is_known = is_known,
								 .spare = rooms[ROOM_WRITES] > 0 ? (uint64_t) rooms[ROOM_WRITES] : 0,
								 .is_tight = plan.level >= SPACE_TIGHT,
								 .is_at_rest = space_is_at_rest(),
								 .is_exported = links.exist,
								 .released_below = links.released_below,
								 .is_wanted = is_room_wanted(&plan) };
}
