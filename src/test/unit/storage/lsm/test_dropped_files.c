/*
 * test_dropped_files.c - a reader closes the files that the list of tables has dropped, and only those.
 */
#include "letters.h"

static void
open_all(const char *keys)
{
	epoch_pin(0);
	for (; *keys != '\0'; keys++) {
		Entry e;

		ok(lsm_get(published, slice_of(keys, 1), UINT64_MAX, &e));
	}
	epoch_unpin();
}

/* Leaves a table and a value file of each key open. The values are too large for the cache. */
static void
start(void)
{
	fresh_directory();
	config_init();
	config.blob_threshold = 1024;
	ok(lsm_create(1));
	reopen();
	lsm_close_dropped(published);
	ok(flush_letters("a", 100, 50000));
	ok(flush_letters("b", 200, 50000));
	open_all("ab");
	assert_int_equal(table_files_open(), 4);
}

/* The old Version is not collected, so the worker's own closing of the files does not happen. */
static void
drop_newest_table(void)
{
	Edit e = { .has_state = false };

	ok(edit_delete(&e, 0, lsm_writer.current->tables[0][0]->info.number));
	ok(writer_install(&e));
	edit_free(&e);
}

static void
dropped_files_are_closed(void **state)
{
	(void) state;
	start();
	drop_newest_table();
	lsm_close_dropped(published);
	assert_int_equal(table_files_open(), 4);
	lsm_close_dropped(lsm_writer.current);
	assert_int_equal(table_files_open(), 2);
}

static void
a_reader_that_the_ring_has_passed_checks_all_its_files(void **state)
{
	(void) state;
	start();
	drop_newest_table();
	for (int i = 0; i < DROPPED_RING; i++)
		atomic_store(&lsm_shared->dropped[i], 0);
	atomic_fetch_add(&lsm_shared->dropped_end, DROPPED_RING);
	lsm_close_dropped(lsm_writer.current);
	assert_int_equal(table_files_open(), 2);
}

static void
a_process_that_stays_idle_closes_all_its_files(void **state)
{
	(void) state;
	start();
	ok(flush_letters("c", 300, 50000));
	open_all("c");
	drop_newest_table();
	lsm_close_while_idle(lsm_writer.current);
	assert_int_equal(table_files_open(), 4);
	lsm_close_while_idle(lsm_writer.current);
	assert_int_equal(table_files_open(), 4);
	drop_newest_table();
	lsm_close_while_idle(lsm_writer.current);
	assert_int_equal(table_files_open(), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(dropped_files_are_closed),
		cmocka_unit_test(a_process_that_stays_idle_closes_all_its_files),
		cmocka_unit_test(a_reader_that_the_ring_has_passed_checks_all_its_files),
	};

	return cmocka_run_group_tests(tests, group_setup, group_teardown);
}
