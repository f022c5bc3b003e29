/*
 * changes_test.h - what the tests of the feed share: an engine with history, whose log time only the test moves.
 */
#ifndef CHANGES_TEST_H
#define CHANGES_TEST_H

#include "engine_test.h"
#include "storage/changes.h"
#include "storage/history.h"
#include "storage/level.h"

#define DAY_MS UINT64_C(86400000)

/* Log time is put a day ahead of the clock, so the stamps of later records do not move it. */
static inline void
start_with_history(void)
{
	Lsn end;

	start_engine();
	config.history_retention = CONFIG_WORD;
	kvstore_set_level(LEVEL_NEWEST);
	MUST(history_insert_beginning(wal_generation(), &end));
	CHECK(commit_work(end));
	MUST(kvstore_advance_time(kvstore_applied_time() + DAY_MS));
}

static inline void
pass_time(uint64_t ms)
{
	MUST(kvstore_advance_time(kvstore_applied_time() + ms));
}

/* Flush the memtable, and let the compaction worker do what is due. */
static inline void
write_tables(void)
{
	uint32_t ms;

	for (int i = 0; i < 2; i++)
		MUST(kvstore_walwriter_step(&ms));
	ask_for_flush();
	run_compactor();
}

#endif
