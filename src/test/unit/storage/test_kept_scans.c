/*
 * test_kept_scans.c - the snapshot of a paged scan lives as long as its pages are read in time, whatever is written
 * meanwhile: a dump may take hours. One that nobody reads any more does not, and holds nothing back.
 */
#include "engine_test.h"

#include "port/clock.h"

#define RETENTION_MS 60000
#define STEPS 4 /* in snapshot_retention */

static uint64_t ahead_ns;

uint64_t __real_clock_mono_ns(void);
uint64_t __wrap_clock_mono_ns(void);

uint64_t
__wrap_clock_mono_ns(void)
{
	return __real_clock_mono_ns() + ahead_ns;
}

/* A quarter of the time goes by, and somebody writes. */
static void
pass_time(void)
{
	Op op = { .kind = OP_PUT, .value = slice_str("v") };
	uint8_t key[5];
	uint32_t ignored;

	ahead_ns += UINT64_C(1000000) * RETENTION_MS / STEPS;
	op.key = number_key(1, key);
	write_op(&op);
	MUST(kvstore_walwriter_step(&ignored));
}

static Status
read_page(Lsn at)
{
	Snapshot s;

	KV_TRY(kvstore_begin_read_at(&s, 0, at));
	kvstore_end_read();
	return ST_OK;
}

static void
child_scans(void)
{
	Lsn scan, other[SCANS_KEPT / 2], silent;

	start_engine();
	config.snapshot_retention = RETENTION_MS;
	pass_time();
	silent = kvstore_applied();
	for (int i = 0; i < SCANS_KEPT / 2; i++) {
		other[i] = kvstore_applied();
		pass_time();
		MUST(read_page(other[i]));
	}
	scan = kvstore_applied();
	for (int i = 0; i < 10 * STEPS; i++) {
		pass_time();
		MUST(read_page(scan));
	}
	CHECK(read_page(silent) == ST_SNAPSHOT_GONE);
	CHECK(read_page(other[0]) == ST_SNAPSHOT_GONE);
	for (int i = 0; i < 2 * STEPS; i++)
		pass_time();
	CHECK(read_page(scan) == ST_SNAPSHOT_GONE);
}

static void
a_snapshot_lives_as_long_as_its_pages_are_read(void **state)
{
	(void) state;
	run_child(child_scans);
}

static void
child_too_many(void)
{
	Lsn scan[SCANS_KEPT + 1];

	start_engine();
	config.snapshot_retention = RETENTION_MS;
	for (int i = 0; i <= SCANS_KEPT; i++) {
		pass_time();
		scan[i] = kvstore_applied();
		for (int j = 0; j <= i; j++) {
			ahead_ns += 1000000;
			MUST(read_page(scan[j]));
		}
	}
	pass_time();
	CHECK(read_page(scan[0]) == ST_SNAPSHOT_GONE);
	for (int i = 1; i <= SCANS_KEPT; i++)
		MUST(read_page(scan[i]));
}

static void
a_further_scan_displaces_the_one_that_has_rested_longest(void **state)
{
	(void) state;
	run_child(child_too_many);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(a_snapshot_lives_as_long_as_its_pages_are_read, engine_test_setup,
										engine_test_teardown),
		cmocka_unit_test_setup_teardown(a_further_scan_displaces_the_one_that_has_rested_longest,
										engine_test_setup, engine_test_teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
