/*
 * test_release.c - which versions of another server are too old (common/release.h).
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#include "common/release.h"

static void
the_last_release_and_later_ones_pass(void **state)
{
	static const char *const versions[] = { "0.7.0", "0.7", "0.8.1", "0.10.0", "1.0.0", KVD_VERSION };

	(void) state;
	for (size_t i = 0; i < sizeof versions / sizeof *versions; i++)
		assert_int_equal(release_check(slice_str(versions[i])), ST_OK);
}

static void
any_other_is_told_how_to_upgrade(void **state)
{
	static const char *const versions[] = { "0.6.0", "0.6.99", "0.1.0", "", "7", "x.y" };

	(void) state;
	for (size_t i = 0; i < sizeof versions / sizeof *versions; i++) {
		assert_int_equal(release_check(slice_str(versions[i])), ST_BAD_VERSION);
		assert_non_null(strstr(status_detail(), RELEASE_ADVICE));
	}
}

static void
versions_are_ordered_by_their_numbers(void **state)
{
	(void) state;
	assert_true(release_is_older(slice_str("0.9.1"), slice_str("0.10.0")));
	assert_true(release_is_older(slice_str("0.8.0"), slice_str("0.8.1")));
	assert_false(release_is_older(slice_str("1.0.0"), slice_str("0.11.0")));
	assert_false(release_is_older(slice_str("0.8.0"), slice_str("0.8.0")));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_last_release_and_later_ones_pass),
		cmocka_unit_test(any_other_is_told_how_to_upgrade),
		cmocka_unit_test(versions_are_ordered_by_their_numbers),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
