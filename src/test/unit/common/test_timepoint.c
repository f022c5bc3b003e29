/*
 * test_timepoint.c - moments as people write them: what they mean, and what is no moment.
 */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/timepoint.h"

#define NOW_MS UINT64_C(1797636600000) /* 2026-12-18 23:30Z */

static uint64_t
parsed(const char *text)
{
	uint64_t earlier, ms = 0;

	assert_int_equal(timepoint_readings(text, NOW_MS, &earlier, &ms), ST_OK);
	return ms;
}

static void
means_one_moment(void **state)
{
	uint64_t noon = UINT64_C(1797595200000); /* 2026-12-18 12:00 UTC */

	(void) state;
	setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
	tzset();
	assert_int_equal(parsed("2026-12-18 12:00Z"), noon);
	assert_int_equal(parsed("2026-12-18T12:00:00 UTC"), noon);
	assert_int_equal(parsed("2026-12-18 13:00"), noon);
	assert_int_equal(parsed("2026-12-18 13:00:00 CET"), noon);
	assert_int_equal(parsed("2026-12-18 17:30+05:30"), noon);
	assert_int_equal(parsed("2026-12-18 07:00 -0500"), noon);
	assert_int_equal(parsed("2026-12-18T12:00:07.250Z"), noon + 7250);
	assert_int_equal(parsed("1970-01-01 00:01Z"), 60000);
	assert_int_equal(parsed("2026-12-18 13:00:00+01"), noon); /* PostgreSQL */
	assert_int_equal(parsed("2026-12-18 12:00:00.716307+00"), noon + 716);
	assert_int_equal(parsed("2026-12-18T13:00:00,123456789+01:00"), noon + 123); /* date -Ins */
	assert_int_equal(parsed("2026-12-18 13:00:00.5 +0100 CET"), noon + 500);     /* Go */
	assert_int_equal(parsed("@1797595200"), noon);
	assert_int_equal(parsed("1797595200.25"), noon + 250);
	assert_int_equal(parsed("20261218T120000Z"), noon);
	assert_true(timepoint_is_backup_id("20261218T120000Z"));
	assert_false(timepoint_is_backup_id("20261218T120000"));
	assert_false(timepoint_is_backup_id("2026"));
	assert_int_equal(parsed("2028-02-29 00:00Z") - parsed("2028-02-28 00:00Z"), 86400000);
	assert_int_equal(parsed("2026-07-01 14:00"), parsed("2026-07-01 12:00Z")); /* summer */
}

static void
what_is_printed_is_understood(void **state)
{
	char text[TIMEPOINT_TEXT];

	(void) state;
	for (uint64_t ms = 1000; ms < UINT64_C(4000000000000); ms += UINT64_C(86400000) * 37 + 12345000) {
		timepoint_text_utc(ms, text);
		assert_int_equal(parsed(text), ms);
		timepoint_text(ms, text);
		assert_int_equal(parsed(text), ms);
	}
}

static void
prints_deadlines_in_the_far_future(void **state)
{
	char text[TIMEPOINT_TEXT];

	(void) state;
	setenv("TZ", "UTC0", 1);
	tzset();
	timepoint_text_exact(UINT64_C(1797595200250), text);
	assert_string_equal(text, "2026-12-18 12:00:00.250 UTC");
	timepoint_text_exact(INT64_MAX, text);
	assert_string_equal(text, "292278994-08-17 07:12:55.807 UTC");
}

static void
refuses_what_is_none(void **state)
{
	static const char *const wrong[] = { "",
										 "yesterday",
										 "5 ago",
										 "24:00",
										 "13:00 PM",
										 "Fri 14:59",
										 "Dec 18 14:59",
										 "14:59 2026-12-18",
										 "Dec 18 19 14:59 2026",
										 "2026-12-18",
										 "2026-13-18 12:00",
										 "2026-12-32 12:00",
										 "2026-12-18 24:00",
										 "2026-12-18 12:60",
										 "18.12.2026 12:00",
										 "2026-12-18 12:00 XYZ",
										 "2026-12-18 12:00Z ",
										 "2026-12-18 12:00:00.",
										 "2026-12-18 12:00.500",
										 "2026-11-31 10:00",
										 "2027-02-29 10:00Z",
										 "2026-12-18 12:00+25",
										 "2026-12-18 12:00+1",
										 "@",
										 "@0",
										 "@1797595200000",
										 "20261218",
										 "1970-01-01 00:00Z",
										 "1969-12-31 23:59Z" };
	uint64_t ms;

	(void) state;
	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
		assert_int_equal(timepoint_readings(wrong[i], NOW_MS, &ms, &ms), ST_USAGE);
}

static void
in_words(void **state)
{
	static const char *const same[] = { "25min ago",
										"0:05",
										"00:05:00",
										"12:05 AM",
										"23:05Z",
										"11:05 pm UTC",
										"18:05 -0500",
										"Sat Dec 19 00:05:00 CET 2026",
										"Fri Dec 18 11:05:00 PM UTC 2026",
										"Sat 19 Dec 2026 12:05:00 AM CET",
										"Sat, 19 Dec 2026 00:05:00 +0100" };

	(void) state;
	setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
	for (size_t i = 0; i < sizeof same / sizeof *same; i++)
		assert_int_equal(parsed(same[i]), parsed("2026-12-18 23:05Z"));
	assert_int_equal(parsed("Wed Jul  1 12:00:00 PM CEST 2026"), parsed("2026-07-01 10:00Z"));
}

static void
when_the_clocks_change(void **state)
{
	uint64_t earlier, later;

	(void) state;
	setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
	assert_int_equal(timepoint_readings("2026-10-25 02:30", NOW_MS, &earlier, &later), ST_OK);
	assert_int_equal(earlier, parsed("2026-10-25 00:30Z"));
	assert_int_equal(later, parsed("2026-10-25 01:30Z"));
	assert_int_equal(earlier, parsed("2026-10-25 02:30 CEST"));
	assert_int_equal(later, parsed("2026-10-25 02:30 CET"));
	assert_int_equal(timepoint_readings("2026-10-25 03:00", NOW_MS, &earlier, &later), ST_OK);
	assert_int_equal(earlier, later);
	assert_int_equal(timepoint_readings("2026-03-29 02:30", NOW_MS, &earlier, &later), ST_USAGE);
	assert_non_null(strstr(status_detail(), "skip it"));
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(means_one_moment),
										cmocka_unit_test(what_is_printed_is_understood),
										cmocka_unit_test(prints_deadlines_in_the_far_future),
										cmocka_unit_test(refuses_what_is_none),
										cmocka_unit_test(in_words),
										cmocka_unit_test(when_the_clocks_change) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
