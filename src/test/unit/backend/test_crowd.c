/* test_crowd.c - when a backend uses throughput scheduling. The times are made up; the scheduling is this process's. */
#define _GNU_SOURCE
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <sched.h>

#include "../../../backend/crowd.h"
#include "port/proc.h"

#ifdef __linux__
#define LOOKS_A_SECOND (1000000000 / CROWD_LOOK_NS)
#define CROWD (CROWD_RATE / LOOKS_A_SECOND) /* receives from one look to the next */

static CrowdShared shared;
static Crowd me, other;
static uint64_t now_ns;

/* Begin with the usual scheduling, and with a first look of both backends. */
static void
begin(void)
{
	proc_sched_batch_end();
	if (!proc_sched_batch_begin())
		skip(); /* a sandbox may refuse it */
	proc_sched_batch_end();
	me = other = (Crowd){ 0 };
	now_ns = CROWD_LOOK_NS;
	atomic_store(&shared.receives, 1000000); /* of long ago */
	crowd_receive(&other, &shared, now_ns);
	crowd_receive(&me, &shared, now_ns);
}

/* So many receives, the last of them after_ns later. */
static void
receive(Crowd *c, uint64_t n, uint64_t after_ns)
{
	for (uint64_t i = 1; i < n; i++)
		crowd_receive(c, &shared, now_ns);
	crowd_receive(c, &shared, now_ns + after_ns);
}

/* The scheduling after a time in which this backend and the other one received so often. */
static int
policy_after(uint64_t ns, uint64_t mine, uint64_t others)
{
	if (others > 0) {
		other.seen = atomic_load(&shared.receives); /* it shares this process, so it must not find a crowd */
		receive(&other, others, ns);
	}
	receive(&me, mine, ns);
	now_ns += ns;
	return sched_getscheduler(0);
}

static void
test_a_new_backend_knows_no_crowd(void **state)
{
	(void) state;
	begin();
	assert_int_equal(sched_getscheduler(0), SCHED_OTHER);
}

static void
test_it_follows_the_others(void **state)
{
	(void) state;
	begin();
	assert_int_equal(policy_after(CROWD_LOOK_NS, 1, CROWD - 1), SCHED_OTHER);
	assert_int_equal(policy_after(CROWD_LOOK_NS, 1, CROWD), SCHED_BATCH);
	assert_int_equal(policy_after(CROWD_LOOK_NS, 1, 10 * CROWD), SCHED_BATCH);
	assert_int_equal(policy_after(CROWD_LOOK_NS, 1, CROWD - 1), SCHED_OTHER);
}

static void
test_its_own_client_is_no_crowd(void **state)
{
	(void) state;
	begin();
	for (int i = 0; i < 3; i++)
		assert_int_equal(policy_after(CROWD_LOOK_NS, 10 * CROWD, 0), SCHED_OTHER);
}

static void
test_it_is_a_rate(void **state)
{
	(void) state;
	begin();
	assert_int_equal(policy_after(LOOKS_A_SECOND * CROWD_LOOK_NS, 1, CROWD_RATE - 1), SCHED_OTHER);
	assert_int_equal(policy_after(LOOKS_A_SECOND * CROWD_LOOK_NS, 1, CROWD_RATE), SCHED_BATCH);
}

static void
test_shared_memory_is_left_alone_between_looks(void **state)
{
	uint64_t before;

	(void) state;
	begin();
	before = atomic_load(&shared.receives);
	receive(&me, 5, CROWD_LOOK_NS - 1);
	assert_int_equal(atomic_load(&shared.receives), before);
	receive(&me, 1, CROWD_LOOK_NS);
	assert_int_equal(atomic_load(&shared.receives), before + 6);
}

static void
test_a_scheduling_that_was_chosen_stays(void **state)
{
	(void) state;
	begin();
	proc_sched_batch(); /* as by chrt --batch */
	assert_int_equal(policy_after(CROWD_LOOK_NS, 1, CROWD), SCHED_BATCH);
	assert_int_equal(policy_after(CROWD_LOOK_NS, 1, 0), SCHED_BATCH);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_a_new_backend_knows_no_crowd),
		cmocka_unit_test(test_it_follows_the_others),
		cmocka_unit_test(test_its_own_client_is_no_crowd),
		cmocka_unit_test(test_it_is_a_rate),
		cmocka_unit_test(test_shared_memory_is_left_alone_between_looks),
		cmocka_unit_test(test_a_scheduling_that_was_chosen_stays),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
#else
static void
test_there_is_no_such_scheduling(void **state)
{
	(void) state;
	assert_false(proc_sched_batch_begin());
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_there_is_no_such_scheduling) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
#endif
