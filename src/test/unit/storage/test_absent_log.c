/* test_absent_log.c - how much log a node keeps for a member that is away (rule C19). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "storage/absent_log.h"

#define GIGABYTE (UINT64_C(1) << 30)

static const AbsentLogFacts terabyte = {
	.keep_max = GIGABYTE, .data = 1000 * GIGABYTE, .spare = 3000 * GIGABYTE, .margin = GIGABYTE / 8
};

static void
the_bound_grows_with_the_data(void **state)
{
	AbsentLogFacts f = terabyte;

	(void) state;
	assert_int_equal(absent_log_bound(f), 500 * GIGABYTE);
	f.data = GIGABYTE;
	assert_int_equal(absent_log_bound(f), GIGABYTE);
}

static void
the_operators_bound_stays(void **state)
{
	AbsentLogFacts f = terabyte;

	(void) state;
	f.keep_max_is_set = true;
	assert_int_equal(absent_log_bound(f), GIGABYTE);
}

/* A disk of 1,250 GB is 80 % full, and then gets 50 GB of new data and as much log. */
static void
the_log_leaves_half_of_the_room(void **state)
{
	AbsentLogFacts f = terabyte;

	(void) state;
	f.spare = 250 * GIGABYTE;
	assert_int_equal(absent_log_bound(f), 125 * GIGABYTE);
	f.kept = 50 * GIGABYTE;
	f.spare = 150 * GIGABYTE;
	assert_int_equal(absent_log_bound(f), 100 * GIGABYTE);
}

static void
all_is_released_before_writes_are_refused(void **state)
{
	AbsentLogFacts f = terabyte;

	(void) state;
	f.kept = GIGABYTE / 2;
	f.spare = f.margin - 1;
	assert_int_equal(absent_log_bound(f), 0);
	f.keep_max_is_set = true;
	assert_int_equal(absent_log_bound(f), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_bound_grows_with_the_data),
		cmocka_unit_test(the_operators_bound_stays),
		cmocka_unit_test(the_log_leaves_half_of_the_room),
		cmocka_unit_test(all_is_released_before_writes_are_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
