/*
 * space_flush.c - asks for the flushes that free space on a tight disk. Runs in the WAL writer.
 *
 * A flush lets the log go, and shows compaction what was deleted. But reads look at each table of level 0, and those
 * that pile up cannot be merged without room. So a flush comes early, but not over and over with little in it.
 */
#include "common/integer.h"
#include "ipc/epoch.h"
#include "kvstore_internal.h"

/* A full disk gets a flush when this part of a memtable has come, or when nothing has come for QUIET_MS. */
#define FLUSH_PART 4
#define QUIET_MS 1000
/* With many tables in level 0, the next comes after 2 s, and after twice that for each further one, so many times. */
#define PILED_STEPS 5

uint64_t
space_next_flush_bytes(void)
{
	Lsn from = chain_written_out(), to;
	const Superversion *now;

	epoch_enter();
	now = atomic_load(&kvs->current);
	to = now != nullptr && now->nfrozen > 0 ? now->frozen_end[now->nfrozen - 1] : 0;
	epoch_leave();
	return to > from ? to - from : 0;
}

static uint64_t
pause_between_tables_ms(void)
{
	uint32_t tables, many = (uint32_t) config.l0_slowdown;
	const Superversion *now;

	epoch_enter();
	now = atomic_load(&kvs->current);
	tables = now != nullptr ? now->version->ntables[0] : 0;
	epoch_leave();
	return tables < many ? 0 : (uint64_t) QUIET_MS << min_u64(tables - many + 1, PILED_STEPS);
}

static bool
has_much_to_flush(void)
{
	return space_unflushed() >= config_flush_bytes() / FLUSH_PART;
}

bool
space_flush_is_worth_it(void)
{
	return has_much_to_flush() && space_next_flush_bytes() == 0 && pause_between_tables_ms() == 0;
}

/* Deletions free nothing before they are in a table, so on a full disk they never wait for good. */
static bool
is_flush_due_while_full(uint64_t now_ms, bool has_just_filled)
{
	static Lsn applied_before;
	static uint64_t quiet_since_ms, last_ms;
	uint64_t pause_ms = pause_between_tables_ms();
	bool is_due;

	if (kvstore_applied() != applied_before) {
		applied_before = kvstore_applied();
		quiet_since_ms = now_ms;
	}
	is_due = now_ms - quiet_since_ms >= QUIET_MS || has_much_to_flush() ||
			 (pause_ms > 0 && now_ms - last_ms >= 2 * pause_ms);
	if (space_unflushed() == 0 || !(has_just_filled || (is_due && now_ms - last_ms >= pause_ms)))
		return false;
	last_ms = now_ms;
	return true;
}

void
space_ask_for_flush(const SpacePlan *last, const SpacePlan *plan)
{
	if (plan->level == SPACE_FULL ? is_flush_due_while_full(plan->now_ms, last->level != SPACE_FULL)
								  : plan->level == SPACE_TIGHT && space_flush_is_worth_it())
		atomic_store(&kvs->freeze_wanted, 1);
}
