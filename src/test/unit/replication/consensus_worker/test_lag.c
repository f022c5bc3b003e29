/* test_lag.c - how old a position of the log is, from milliseconds to hours. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "../../../../replication/consensus_worker/lag.h"

#define STEP_US 5000
#define SECOND UINT64_C(1000000)
#define BEGIN (1000 * SECOND)

/* The log grows by a byte each millisecond, so a position tells its own age. */
static Lsn
end_at(uint64_t us)
{
	return (us - BEGIN) / 1000;
}

static void
assert_age(uint64_t age_ms, uint64_t off_ms, uint64_t now)
{
	uint64_t told = lag_ms(end_at(now) - age_ms, now);

	assert_in_range(told, age_ms > off_ms ? age_ms - off_ms : 0, age_ms);
}

static void
an_age_is_right_at_every_size(void **state)
{
	uint64_t now = BEGIN, hours_3 = 3 * 3600 * SECOND;

	(void) state;
	assert_int_equal(lag_ms(0, now), 0); /* nothing is known yet */
	for (; now < BEGIN + hours_3; now += STEP_US)
		lag_record(end_at(now), now);
	assert_age(100, 25, now);
	assert_age(9000, 25, now);
	assert_age(11000, 1100, now); /* older than the finest samples */
	assert_age(400 * 1000, 1100, now);
	assert_age(2 * 3600 * 1000, 61000, now);
	assert_age(3 * 3600 * 1000 - 1, 61000, now);
}

/* Nobody writes, and a follower has not acknowledged the last byte: that grows old. */
static void
a_log_that_stands_still_grows_old(void **state)
{
	uint64_t now = BEGIN + 4 * 3600 * SECOND, until = now + 600 * SECOND;
	Lsn end = end_at(now);

	(void) state;
	lag_record(end - 1, now);
	for (now += STEP_US; now < until; now += STEP_US)
		lag_record(end, now);
	assert_in_range(lag_ms(end - 1, now), 540 * 1000, 600 * 1000);
	assert_int_equal(lag_ms(end, now), 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(an_age_is_right_at_every_size),
		cmocka_unit_test(a_log_that_stands_still_grows_old),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
