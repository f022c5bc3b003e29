/*
 * test_double_text.c - the text of a double gives the same number again, with no digit too many.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/double_text.h"

static void
has_the_forms_of_redis(void **state)
{
	static const char *const texts[] = { "0",
										 "-0",
										 "inf",
										 "-inf",
										 "0.1",
										 "-12.5",
										 "0.000001",
										 "1e-7",
										 "0.0012345678",
										 "1.2345678e-4",
										 "4611686018427387904",
										 "9223372036854776000",
										 "1e+22",
										 "5e-324",
										 "-1.7976931348623157e+308",
										 "0.30000000000000004" };
	char room[DOUBLE_TEXT_MAX];

	(void) state;
	for (size_t i = 0; i < sizeof texts / sizeof *texts; i++) {
		assert_int_equal(double_text(strtod(texts[i], NULL), DIGITS_FEWEST, room).len, strlen(texts[i]));
		assert_string_equal(room, texts[i]);
	}
}

/* Without the zeros at both ends. */
static int
count_digits(const char *text)
{
	int n = 0, counted = 0;

	for (text += strspn(text, "-0."); *text != '\0' && *text != 'e'; text++) {
		n += *text != '.';
		if (*text > '0')
			counted = n;
	}
	return counted;
}

static void
check(double d)
{
	char room[DOUBLE_TEXT_MAX], other[DOUBLE_TEXT_MAX];
	int n;

	(void) double_text(d, DIGITS_ALL, room);
	(void) snprintf(other, sizeof other, "%.17g", d);
	assert_string_equal(room, other);
	(void) double_text(d, DIGITS_FEWEST, room);
	assert_true(strtod(room, NULL) == d);
	n = count_digits(room);
	if (n < 2 || strpbrk(room, ".e") == NULL)
		return;
	(void) snprintf(other, sizeof other, "%.*e", n - 2, d);
	if (strtod(other, NULL) == d)
		fail_msg("%s is shorter than %s", other, room);
}

static void
gives_any_number_again(void **state)
{
	uint64_t bits = 1;

	(void) state;
	for (int i = 0; i < 20000; i++) {
		double d;

		bits = bits * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
		memcpy(&d, &bits, sizeof d);
		if (!isnan(d))
			check(d);
		check((double) (bits >> (i % 61)) / (i % 2 == 0 ? 1e3 : 1e9));
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(has_the_forms_of_redis),
		cmocka_unit_test(gives_any_number_again),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
