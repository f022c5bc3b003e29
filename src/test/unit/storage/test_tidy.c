/*
 * test_tidy.c - compactions that reads and expiry cause, and when there must be none. The clock is the test's, and the
 * tests count entries and files.
 */
#include "idle_test.h"

#include <fcntl.h>
#include <glob.h>

#define RETENTION_S 60
#define KEYS 40000

static void
start(void)
{
	uint64_t reads_min = tidy_reads_min;

	start_engine();
	tidy_reads_min = reads_min; /* the other tests of the engine turn it off */
	config.snapshot_retention = RETENTION_S * INT64_C(1000);
}

static uint64_t
estimated_keys(void)
{
	EntrySum sum = stored();

	return entry_sum_keys(&sum);
}

static void
get_keys(uint32_t n)
{
	uint8_t key[5];
	Snapshot s;
	Entry e;

	for (uint32_t i = 0; i < n; i++) {
		kvstore_begin_read(&s, 0);
		MUST(kvstore_get(&s, number_key(i, key), &e));
		kvstore_end_read();
	}
}

/* ---- level 0 */

static void
fill_level0(void)
{
	start();
	for (int i = 0; i < 3; i++) {
		write_keys(OP_PUT, 0, KEYS, 0);
		flush();
	}
	pass_seconds(2);
	CHECK(figure("level.0.tables") == 3);
}

static void
child_damage(void)
{
	glob_t tables;
	int fd;

	fill_level0();
	get_keys(KEYS);
	CHECK(glob("tables/*.kvt", 0, NULL, &tables) == 0);
	fd = open(tables.gl_pathv[0], O_WRONLY); /* the oldest one, which no read needs */
	CHECK(fd >= 0 && pwrite(fd, "damage", 6, 20000) == 6 && close(fd) == 0);
	globfree(&tables);
	pass_seconds(5);
	CHECK(figure("level.0.tables") > 0 && figure("compaction.for_reads") == 0);
	get_keys(KEYS);
}

static void
child_point_reads(void)
{
	fill_level0();
	get_keys(1000);
	pass_seconds(2 * RETENTION_S);
	CHECK(figure("level.0.tables") == 3);
	get_keys(KEYS);
	pass_seconds(2);
	CHECK(figure("level.0.tables") == 0 && figure("compaction.for_reads") == 1 && stored().entries == KEYS);
}

static void
child_scans(void)
{
	fill_level0();
	for (int i = 0; i < 2000; i++)
		CHECK(first_key(kvstore_applied(), false) == 0);
	pass_seconds(2);
	CHECK(figure("level.0.tables") == 0);
}

static void
child_mixed_load(void)
{
	fill_level0();
	for (int i = 0; i < 5; i++) {
		get_keys(KEYS);
		write_keys(OP_PUT, KEYS, KEYS + KEYS / 10, 0);
		pass_seconds(1);
	}
	CHECK(figure("level.0.tables") == 3);
}

/* ---- dead keys */

static void
child_queue(void)
{
	Lsn before;

	start();
	write_keys(OP_PUT, 0, KEYS + 10, 0);
	flush();
	before = kvstore_applied();
	write_keys(OP_DELETE, 0, KEYS, 0);
	CHECK(steps_to(KEYS, false) == KEYS);
	/* A paged scan keeps its snapshot, and nothing is compacted in vain meanwhile. */
	for (int i = 0; i < 4; i++) {
		pass_seconds(RETENTION_S / 2);
		CHECK(first_key(before, false) == 0);
	}
	CHECK(figure("compaction.count") == 0);
	pass_seconds(2 * RETENTION_S);
	CHECK(stored().entries == 10 && steps_to(KEYS, false) == 0 && figure("compaction.for_reads") == 1);
}

/* ---- expiry */

static void
child_expiry(void)
{
	uint64_t records;

	start();
	write_keys(OP_PUT, 0, KEYS, 1000000);
	write_keys(OP_PUT, KEYS, KEYS + 1, 0);
	flush();
	records = figure("log.records");
	pass_seconds(900);
	CHECK(estimated_keys() == KEYS + 1 && figure("log.records") == records &&
		  figure("compaction.count") == 0);
	ahead_ns += UINT64_C(200000000000);
	CHECK(estimated_keys() == 1 && stored().entries == KEYS + 1);
	pass_seconds(5);
	CHECK(stored().entries == 1 && stored().disk_bytes < 10000);
	/* Nothing more happens afterwards. */
	pass_seconds(100);
	CHECK(figure("log.records") == records + 1 && figure("compaction.for_expiry") == 1 &&
		  figure("flush.count") == 2);
}

/* The deadline hides an older value without one, in the last level. */
static void
child_older_values(void)
{
	start();
	write_keys(OP_PUT, 0, KEYS + 10, 0);
	flush();
	atomic_fetch_add(&kvs->compact_wanted, 1);
	run_compactor();
	write_keys(OP_PUT, 0, KEYS, 2000);
	flush();
	pass_seconds(2 * RETENTION_S);
	CHECK(stored().entries == 10 && first_key(kvstore_applied(), false) == KEYS);
}

static void
child_few_expired(void)
{
	start();
	write_keys(OP_PUT, 0, 5 * KEYS, 100000000);
	write_keys(OP_PUT, 5 * KEYS, 5 * KEYS + KEYS / 2, 2000);
	flush();
	pass_seconds(2 * RETENTION_S);
	CHECK(figure("compaction.for_expiry") == 0);
	CHECK(estimated_keys() > 5 * KEYS - KEYS / 4 && estimated_keys() < 5 * KEYS + KEYS / 4);
}

/* ---- large values that have become short */

static const uint8_t large_value[65536];

static void
start_with_large_values(void)
{
	start();
	write_values(OP_PUT, 0, 100, 0, slice_of(large_value, sizeof large_value));
}

static void
child_shrunk(void)
{
	start_with_large_values();
	flush();
	write_keys(OP_PUT, 0, 100, 0);
	pass_seconds(RETENTION_S / 2);
	CHECK(figure("compaction.for_deletions") == 0);
	pass_seconds(2 * RETENTION_S);
	CHECK(figure("values.files") == 0 && stored().entries == 100);
}

static void
child_shrunk_in_one_table(void)
{
	start_with_large_values();
	write_keys(OP_PUT, 0, 30, 0);
	pass_seconds(RETENTION_S / 2);
	flush();
	pass_seconds(2 * RETENTION_S);
	CHECK(figure("values.dead_bytes") >= 29 * sizeof large_value && stored().entries == 100);
}

static void
child_few_large_deleted(void)
{
	start_with_large_values();
	write_keys(OP_PUT, 100, 2 * KEYS, 0);
	flush();
	write_keys(OP_DELETE, 0, 100, 0);
	pass_seconds(2 * RETENTION_S);
	CHECK(figure("values.files") == 0 && stored().entries == 2 * KEYS - 100);
}

static void
child_few_large_expired(void)
{
	start_with_large_values();
	write_keys(OP_PUT, 100, 2 * KEYS, 0);
	flush();
	write_keys(OP_PUT, 0, 50, 2000);
	write_values(OP_TOUCH, 50, 100, 2000, slice_of(NULL, 0));
	pass_seconds(4 * RETENTION_S);
	CHECK(figure("values.files") == 0);
}

static void
child_not_shrunk(void)
{
	start_with_large_values();
	flush();
	write_values(OP_PUT, 0, 50, 0, slice_of(large_value, sizeof large_value));
	write_keys(OP_PUT, 50, 60, 0);
	write_keys(OP_PUT, 100, KEYS, 0);
	pass_seconds(2 * RETENTION_S);
	CHECK(figure("compaction.for_deletions") == 0);
}

/* The new deadlines take a few kilobytes of the memtable. */
static void
child_large_values(void)
{
	start_with_large_values();
	flush();
	write_values(OP_TOUCH, 0, 100, 2000, slice_of(NULL, 0));
	CHECK(figure("values.files") > 0 && figure("log.flushed") < kvstore_applied());
	pass_seconds(2 * RETENTION_S);
	CHECK(figure("values.files") == 0 && stored().entries == 0);
}

static void
child_before_restart(void)
{
	start();
	write_keys(OP_PUT, 0, KEYS, 1000000);
	flush();
}

static void
child_restart(void)
{
	run_child(child_before_restart);
	start();
	pass_seconds(2 * RETENTION_S);
	CHECK(estimated_keys() == KEYS);
	pass_seconds(1000);
	CHECK(stored().entries == 0);
}

/* A node that does not lead writes nothing into the log, and does not expire keys by its own clock. */
static void
child_closed_gate(void)
{
	int stuck;
	Lsn end;

	start();
	write_keys(OP_PUT, 0, KEYS, 1000000);
	flush();
	CHECK(wal_close_gate(1000, &stuck));
	end = wal_inserted();
	pass_seconds(1200);
	CHECK(wal_inserted() == end && estimated_keys() == KEYS && figure("compaction.count") == 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		IN_CHILD("many point reads empty level 0", child_point_reads),
		IN_CHILD("a damaged block ends that, but not the node", child_damage),
		IN_CHILD("scans empty level 0, too", child_scans),
		IN_CHILD("reads among many writes do not", child_mixed_load),
		IN_CHILD("tombstones that a scan met go once no snapshot needs them", child_queue),
		IN_CHILD("expired keys leave the estimate and the disk without writes", child_expiry),
		IN_CHILD("older values go with them", child_older_values),
		IN_CHILD("a few expired keys are not worth a compaction", child_few_expired),
		IN_CHILD("large values go when their deadlines are in the memtable", child_large_values),
		IN_CHILD("large values go when short ones have replaced them", child_shrunk),
		IN_CHILD("they count as dead, also if one table has both", child_shrunk_in_one_table),
		IN_CHILD("a few large values go when they are deleted", child_few_large_deleted),
		IN_CHILD("or when they have expired", child_few_large_expired),
		IN_CHILD("other writes cause no such compaction", child_not_shrunk),
		IN_CHILD("deadlines are found again after a restart", child_restart),
		IN_CHILD("only a leader advances log time", child_closed_gate),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
