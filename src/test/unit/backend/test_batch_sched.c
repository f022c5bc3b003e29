/* test_batch_sched.c - which loads are a crowd. The backends and their clock are simulated. */
#define _GNU_SOURCE
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <sched.h>
#include <string.h>

#include "../../../backend/waiting/batch_sched.h"
#include "port/clock.h"
#include "port/proc.h"

#define SECOND_NS UINT64_C(1000000000)
#define BACKENDS_MAX 1000

static BatchSchedShared shared;
static BatchSched backends[BACKENDS_MAX];
static uint64_t now_ns;

static int
begin(void **state)
{
	(void) state;
	memset(backends, 0, sizeof backends);
	now_ns = SECOND_NS;
	return 0;
}

/* So many clients take turns for a second, at `rate` in all. Returns the percentage of receives that met a crowd. */
static uint64_t
percent_batching(uint64_t clients, uint64_t rate)
{
	uint64_t batching = 0;

	for (uint64_t i = 0; i < rate; i++) {
		now_ns += SECOND_NS / rate;
		batching += batch_sched_count(&backends[i % clients], &shared, now_ns);
	}
	return (100 * batching + rate - 1) / rate;
}

static void
test_few_clients_are_not_batched_at_any_rate(void **state)
{
	for (uint64_t clients = 1; clients <= BATCH_SCHED_BACKENDS; clients++) {
		for (uint64_t rate = 100; rate <= 1000000; rate *= 10) {
			begin(state);
			assert_int_equal(percent_batching(clients, rate), 0);
		}
	}
}

/* Writers that share a sync send in rounds, each in another order. Returns the receives that met a crowd. */
static uint64_t
batching_in_rounds(uint64_t clients, uint64_t rounds)
{
	uint64_t batching = 0;

	for (uint64_t round = 0; round < rounds; round++) {
		now_ns += BATCH_SCHED_SAMPLE_NS / 21 + 1; /* an odd number of rounds between two samples */
		for (uint64_t i = 0; i < clients; i++)
			batching += batch_sched_count(&backends[round % 2 == 0 ? i : clients - 1 - i], &shared, now_ns);
	}
	return batching;
}

static void
test_clients_that_send_in_rounds_are_counted_once(void **state)
{
	assert_int_equal(batching_in_rounds(8, 1000), 0);
	begin(state);
	assert_in_range(batching_in_rounds(50, 1000), 47500, 50000);
}

static void
test_many_clients_are_batched_only_at_a_high_rate(void **state)
{
	static const uint64_t counts[] = { 16, 50, BACKENDS_MAX };

	for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) {
		begin(state);
		assert_int_equal(percent_batching(counts[i], BATCH_SCHED_RATE * 9 / 10), 0);
		assert_in_range(percent_batching(counts[i], UINT64_C(2) * BATCH_SCHED_RATE), 90, 100);
	}
}

static void
test_clients_that_stay_notice_that_the_others_have_gone(void **state)
{
	(void) state;
	assert_in_range(percent_batching(50, 100000), 95, 100);
	assert_in_range(percent_batching(8, 100000), 0, 3);
	assert_int_equal(percent_batching(8, 100000), 0);
}

static void
test_a_new_backend_ignores_earlier_counts(void **state)
{
	(void) state;
	atomic_store(&shared.receives, UINT32_MAX);
	atomic_store(&shared.samples, UINT32_MAX);
	assert_int_equal(percent_batching(1, 1000), 0);
}

static void
test_shared_memory_is_written_only_by_samples(void **state)
{
	uint64_t before;

	(void) state;
	batch_sched_count(backends, &shared, now_ns);
	before = atomic_load(&shared.receives);
	batch_sched_count(backends, &shared, now_ns + BATCH_SCHED_SAMPLE_NS - 1);
	assert_int_equal(atomic_load(&shared.receives), before);
	batch_sched_count(backends, &shared, now_ns + BATCH_SCHED_SAMPLE_NS);
	assert_int_equal(atomic_load(&shared.receives), before + 2);
}

#ifdef __linux__
/* The scheduling of this process after three samples, with other backends that add `others` between its receives. */
static int
policy_with(int slot, uint64_t others)
{
	for (int i = 0; i < 3; i++) {
		uint64_t due_ns = clock_mono_ns() + BATCH_SCHED_SAMPLE_NS;

		while (clock_mono_ns() < due_ns)
			sched_yield();
		shared.receives += others;
		shared.samples += others;
		batch_sched_count_requests(slot, true);
	}
	return sched_getscheduler(0);
}

static void
test_the_scheduling_follows_unless_an_operator_chose_one(void **state)
{
	(void) state;
	if (!proc_sched_batch_begin())
		skip(); /* a sandbox may refuse it */
	proc_sched_batch_end();
	batch_sched_shmem_init(&shared);
	assert_int_equal(policy_with(1, 0), SCHED_OTHER);
	assert_int_equal(policy_with(1, UINT32_MAX), SCHED_BATCH);
	assert_int_equal(policy_with(1, 0), SCHED_OTHER);
	assert_int_equal(policy_with(BATCH_SCHED_ORDINARY, UINT32_MAX), SCHED_OTHER);
	assert_int_equal(policy_with(BATCH_SCHED_ORDINARY, 0), SCHED_OTHER);
	proc_sched_batch(); /* as chrt --batch does */
	assert_int_equal(policy_with(1, UINT32_MAX), SCHED_BATCH);
	assert_int_equal(policy_with(1, 0), SCHED_BATCH);
}
#endif

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_few_clients_are_not_batched_at_any_rate),
		cmocka_unit_test_setup(test_clients_that_send_in_rounds_are_counted_once, begin),
		cmocka_unit_test(test_many_clients_are_batched_only_at_a_high_rate),
		cmocka_unit_test_setup(test_clients_that_stay_notice_that_the_others_have_gone, begin),
		cmocka_unit_test_setup(test_a_new_backend_ignores_earlier_counts, begin),
		cmocka_unit_test_setup(test_shared_memory_is_written_only_by_samples, begin),
#ifdef __linux__
		cmocka_unit_test(test_the_scheduling_follows_unless_an_operator_chose_one),
#endif
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
