/* test_integer.c - one way to write each number. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <inttypes.h>
#include <stdio.h>

#include "common/integer.h"

static void
numbers_are_read(void **state)
{
	static const int64_t numbers[] = {
		0, 1, -1, 9, 10, -10, INT64_MAX, INT64_MAX - 1, INT64_MIN, INT64_MIN + 1
	};
	char text[32];

	(void) state;
	for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++) {
		int64_t found = 7;

		snprintf(text, sizeof text, "%" PRId64, numbers[i]);
		assert_true(integer_parse(slice_str(text), &found));
		assert_int_equal(found, numbers[i]);
	}
}

static void
nothing_else_is(void **state)
{
	static const char *const texts[] = { "",
										 "-",
										 "+5",
										 "09",
										 "-0",
										 "00",
										 " 1",
										 "1 ",
										 "1.0",
										 "0x1",
										 "--1",
										 "9223372036854775808",
										 "-9223372036854775809",
										 "99999999999999999999",
										 "100000000000000000000" };
	int64_t found = 7;

	(void) state;
	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
		if (integer_parse(slice_str(texts[i]), &found))
			fail_msg("\"%s\" was taken for %" PRId64, texts[i], found);
	assert_false(integer_parse(slice_of("1\0", 2), &found));
	assert_int_equal(found, 7);
}

static void
unsigned_ones_may_be_padded(void **state)
{
	static const char *const bad[] = { "", "-1", "+1", "1 ", "18446744073709551616", "0x1" };
	uint64_t found;

	(void) state;
	assert_true(integer_parse_u64(slice_str("18446744073709551615"), &found) && found == UINT64_MAX);
	assert_true(integer_parse_u64(slice_str("007"), &found) && found == 7);
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
		if (integer_parse_u64(slice_str(bad[i]), &found))
			fail_msg("\"%s\" was taken for %" PRIu64, bad[i], found);
}

static void
numbers_are_written(void **state)
{
	char text[INTEGER_TEXT_MAX];

	(void) state;
	assert_true(slice_eq(slice_of(text, integer_format_u64(0, text)), slice_str("0")));
	assert_true(slice_eq(slice_of(text, integer_format_u64(120, text)), slice_str("120")));
	assert_true(
		slice_eq(slice_of(text, integer_format_u64(UINT64_MAX, text)), slice_str("18446744073709551615")));
	assert_true(slice_eq(slice_of(text, integer_format(0, text)), slice_str("0")));
	assert_true(slice_eq(slice_of(text, integer_format(INT64_MIN, text)), slice_str("-9223372036854775808")));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(numbers_are_read),
		cmocka_unit_test(nothing_else_is),
		cmocka_unit_test(unsigned_ones_may_be_padded),
		cmocka_unit_test(numbers_are_written),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
