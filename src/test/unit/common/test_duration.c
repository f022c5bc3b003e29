/* test_duration.c - the spellings of a duration, and what a refusal says. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <string.h>

#include "common/duration.h"

#define HOUR UINT64_C(3600000)
#define DAY (24 * HOUR)

static uint64_t
parsed(const char *text, unsigned rules)
{
	uint64_t ms = 7;

	if (duration_parse(slice_str(text), rules, &ms) != ST_OK)
		fail_msg("%s: %s", text, status_detail());
	return ms;
}

static void
refused(const char *text, unsigned rules, const char *why)
{
	uint64_t ms = 7;

	if (duration_parse(slice_str(text), rules, &ms) != ST_USAGE || strstr(status_detail(), why) == NULL)
		fail_msg("\"%s\" is not refused with \"%s\"", text, why);
	assert_int_equal(ms, 7);
}

static void
spellings(void **state)
{
	static const struct {
		const char *text;
		uint64_t ms;
	} good[] = { { "0", 0 },
				 { "250", 250 },
				 { "250ms", 250 },
				 { "3000us", 3 },
				 { "1.1s", 1100 },
				 { "1e3", 1000 },
				 { "2 s", 2000 },
				 { "5m", 300000 },
				 { "5min", 300000 },
				 { "12H", 12 * HOUR },
				 { "30D", 30 * DAY },
				 { "30days", 30 * DAY },
				 { "2w", 14 * DAY },
				 { "1d12h", 36 * HOUR },
				 { "1 day 12 hours", 36 * HOUR },
				 { "1h0m0s", HOUR },
				 { "9007199254740992ms", DURATION_MAX_MS } };

	(void) state;
	for (size_t i = 0; i < sizeof good / sizeof good[0]; i++)
		assert_int_equal(parsed(good[i].text, DURATION_WHOLE_MS), good[i].ms);
}

static void
refusals_list_the_units(void **state)
{
	static const char *const bad[] = { "",     "s",     "-1s", "+1s",    " 1s", "1s ",  "5 ",  "1,5h", "1h30",
									   "1s1s", "12h1d", "1y",  "1month", "1MB", "1:30", "inf", "1d-1h" };
	uint64_t ms;

	(void) state;
	for (size_t i = 0; i < sizeof bad / sizeof bad[0]; i++)
		refused(bad[i], 0, DURATION_UNITS);
	assert_int_equal(duration_parse(slice_of("5s\0x", 4), 0, &ms), ST_USAGE);
	assert_int_equal(duration_parse(slice_str("9007199254740994"), 0, &ms), ST_VALUE_TOO_LARGE);
	assert_int_equal(duration_parse(slice_str("1e99999d"), 0, &ms), ST_VALUE_TOO_LARGE);
}

static void
rules_of_the_caller(void **state)
{
	(void) state;
	refused("90", DURATION_NEEDS_UNIT, "90s for seconds or 90d for days");
	refused("1500us", DURATION_WHOLE_MS, "whole number");
	assert_int_equal(parsed("1500us", 0), 2);
	assert_int_equal(parsed("1us", 0), 1);
	refused("6M", 0, "minutes or months");
	refused("6m", DURATION_LONG, "minutes or months");
	assert_int_equal(parsed("6min", DURATION_LONG), 360000);
	assert_int_equal(parsed("1h30m", DURATION_LONG), 5400000);
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(spellings),
										cmocka_unit_test(refusals_list_the_units),
										cmocka_unit_test(rules_of_the_caller) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
