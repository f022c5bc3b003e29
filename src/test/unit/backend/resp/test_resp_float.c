/*
 * test_resp_float.c - numbers with a fraction: what is one, and how it is written.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "../../../../backend/resp/syntax/resp_float.h"

static void
what_is_read(void **state)
{
	static const char *const good[] = { "1",   "+1.5", "-.5", "1e3",     "0x10",
										"inf", "-inf", "5.",  "1e-4940", "0e99999" };
	static const char *const bad[] = { "",      " 1",  "1 ",      "a",        "nan",
									   "1.2.3", "--1", "1e99999", "1e-99999", "1,5" };
	long double n;

	(void) state;
	for (size_t i = 0; i < sizeof good / sizeof *good; i++)
		if (!resp_float(slice_str(good[i]), &n))
			fail_msg("%s", good[i]);
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
		if (resp_float(slice_str(bad[i]), &n))
			fail_msg("%s", bad[i]);
	assert_false(resp_float(slice_of("1\0", 2), &n));
	assert_true(resp_float(slice_of("12", 1), &n) && n == 1);
}

static void
what_is_written(void **state)
{
	static const struct {
		const char *a, *b, *sum;
	} wanted[] = {
		{ "0.1", "0.2", "0.3" },      { "1e18", "1", "1000000000000000001" },
		{ "10", "-10", "0" },         { "-0.1", "0.1", "0" },
		{ "-1e-30", "0", "0" },       { "100", "0", "100" },
		{ "5.0e3", "2.0e2", "5200" }, { "-1.5", "0.25", "-1.25" },
	};
	static char text[RESP_FLOAT_TEXT];
	long double a = 0, b = 0;

	(void) state;
	for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
		assert_true(resp_float(slice_str(wanted[i].a), &a) && resp_float(slice_str(wanted[i].b), &b));
		text[resp_float_text(a + b, text)] = '\0';
		assert_string_equal(text, wanted[i].sum);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(what_is_read),
		cmocka_unit_test(what_is_written),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
