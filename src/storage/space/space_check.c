/*
 * space_check.c - measures the disk, and publishes a new plan. Runs in the WAL writer.
 *
 * A fast writer could use up the room between two checks. So a check is due after a time, and also after a part of
 * disk_reserve in log, and the WAL writer sleeps less when space is going fast.
 */
#include "common/elog.h"
#include "common/integer.h"
#include "ipc/epoch.h"
#include "ipc/stop_point.h"
#include "kvstore_internal.h"
#include "port/clock.h"

#define CHECK_MS 250
#define CHECK_PART 16
/* Writers are fast if their log has taken this part of the unclaimed room since the last check. */
#define FAST_PART 8
#define FAST_NAP_MS 2
#define RELEASE_NAP_MS 20
/* A leader may close its log to writes for a moment. It still counts as leading for so long. */
#define CLOSED_MS 2000

static uint32_t longest_nap_ms = UINT32_MAX;
/* The newest plan. */
static SpacePlan plan;

uint32_t
space_longest_nap_ms(void)
{
	return longest_nap_ms;
}

static void
measure_data(void)
{
	const Superversion *now;
	uint64_t bytes = 0;

	epoch_enter();
	now = atomic_load(&kvs->current);
	if (now != nullptr) {
		bytes = lsm_bytes(now->version);
		for (uint32_t i = 0; i < now->version->nvalues; i++)
			bytes += now->version->values[i].file->info.bytes;
	}
	epoch_leave();
	atomic_store(&kvs->space.data, bytes);
}

/* A fast load multiplies the data between two checks, so each flush is a reason to measure it, too. */
Lsn
space_log_floor(void)
{
	static Lsn measured_at;
	SpaceFacts facts = space_gather_claims();

	if (facts.flushed != measured_at) {
		measured_at = facts.flushed;
		measure_data();
		facts.data = atomic_load(&kvs->space.data);
	}
	return space_plan_log_floor(&facts, &plan);
}

static void
measure_for_all(uint64_t now_ms)
{
	static uint64_t next_ms, leads_until_ms;
	ConfigItem item;

	if (wal_generation_open(wal_generation()))
		leads_until_ms = now_ms + CLOSED_MS;
	atomic_store(&kvs->space.leads, now_ms < leads_until_ms);
	if (now_ms < next_ms)
		return;
	next_ms = now_ms + CHECK_MS;
	config_item(config_find("wal_keep_max"), &item);
	atomic_store(&kvs->space.keep_max_is_set,
				 item.source != SOURCE_DEFAULT && !config_source_is_derived(item.source));
	measure_data();
}

static void
plan_next_check(Lsn written, Lsn written_before)
{
	if (plan.level >= SPACE_TIGHT || plan.write_rate != 0)
		longest_nap_ms = plan.returning != 0 ? RELEASE_NAP_MS : CHECK_MS;
	else
		longest_nap_ms = written > written_before + plan.unclaimed / FAST_PART ? FAST_NAP_MS : UINT32_MAX;
	atomic_store(&kvs->space.room_ends_at, written + plan.unclaimed / LOG_TIMES);
}

static Status
make_plan(void)
{
	const SpacePlan last = plan;
	/* This comes before the free space is measured, because the flush may end in between. */
	uint64_t flushing = space_next_flush_bytes();
	SpaceFacts facts;

	KV_TRY(space_gather_facts(&facts));
	facts.claim[CLAIM_FLUSH].bytes = flushing;
	facts.is_freeing |= flushing != 0 || space_flush_is_worth_it();
	plan = space_plan(&facts, &last);
	if ((plan.level == SPACE_FULL) != (last.level == SPACE_FULL))
		atomic_store(&kvs->space.full_since_ms, plan.level == SPACE_FULL ? clock_wall_ms() : 0);
	space_tell(&facts, &last, &plan);
	space_ask_for_flush(&last, &plan);
	space_publish(&plan);
	if (space_gives_way(CLAIM_JOINER))
		space_weaken_copy_holds();
	return ST_OK;
}

void
space_check(uint64_t now_ms)
{
	static uint64_t next_ms;
	static Lsn checked_at;
	uint64_t log_between = max_u64((uint64_t) config.disk_reserve / CHECK_PART, MB);
	Lsn written = wal_written();

	if ((now_ms < next_ms && written < checked_at + log_between) || stop_point_skips("space-check"))
		return;
	next_ms = now_ms + CHECK_MS;
	measure_for_all(now_ms);
	if (make_plan() == ST_OK) {
		plan_next_check(written, checked_at);
		atomic_store(&kvs->space.planned_at, written);
		atomic_store(&kvs->space.check_due_at, written + log_between);
	} else {
		elog(LOG_LEVEL_WARNING, "%s", status_detail());
		atomic_store(&kvs->space.check_due_at, 0);
	}
	checked_at = written;
}
