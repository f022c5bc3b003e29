/* test_spin.c - who waits awake for the next request, and how often it is tried. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <sys/socket.h>
#include <unistd.h>

#include "backend/spin.h"

static int ends[2];

static int
setup(void **state)
{
	(void) state;
	return socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
}

static int
teardown(void **state)
{
	(void) state;
	return close(ends[0]) | close(ends[1]);
}

static void
put_byte(void)
{
	assert_int_equal(write(ends[1], "x", 1), 1);
}

static void
take_byte(void)
{
	char byte;

	assert_int_equal(read(ends[0], &byte, 1), 1);
}

static void
test_a_request_that_is_there_is_not_taken(void **state)
{
	Spin a = { 0 };

	(void) state;
	put_byte();
	for (int i = 0; i < 10; i++)
		spin_wait(&a, ends[0]);
	assert_int_equal(a.left, 0);
	take_byte();
}

static void
test_in_vain_it_is_tried_less_and_less(void **state)
{
	Spin a = { 0 };
	uint32_t before;

	(void) state;
	spin_wait(&a, ends[0]);
	assert_true(a.left > 0);
	for (int tries = 0; tries < 20; tries++) {
		before = a.pause;
		for (uint32_t i = 0; i < before; i++) { /* these do not look */
			assert_int_equal(a.left, before - i);
			spin_wait(&a, ends[0]);
		}
		assert_int_equal(a.left, 0);
		spin_wait(&a, ends[0]);
		assert_true(a.pause == 2 * before || a.pause == before);
	}
	assert_int_equal(a.pause, before); /* there is a longest one */
}

static void
test_who_becomes_quick_is_noticed(void **state)
{
	Spin a = { .pause = 4096 };

	(void) state;
	put_byte();
	for (int i = 0; i < 20; i++) {
		spin_wait(&a, ends[0]);
		assert_int_equal(a.left, 0);
	}
	assert_int_equal(a.pause, 0);
}

static void
come(Spin *a, int requests)
{
	for (int i = 0; i < requests; i++)
		spin_learn(a, 0);
}

/* How many tries in vain, of lost_ns each, do not lead to a pause. */
static int
forgiven(Spin *a, uint64_t lost_ns)
{
	int n = 0;

	for (spin_learn(a, lost_ns); a->left == 0 && n < 1000; spin_learn(a, lost_ns))
		n++;
	return n;
}

static void
test_a_client_that_is_seldom_late_is_always_waited_for(void **state)
{
	Spin a = { 0 };

	(void) state;
	for (int i = 0; i < 1000; i++) {
		come(&a, 9);
		spin_learn(&a, 100000);
		assert_int_equal(a.left, 0);
	}
}

static void
test_no_more_is_lost_than_was_saved(void **state)
{
	Spin a = { 0 };

	(void) state;
	come(&a, 12);
	assert_int_equal(forgiven(&a, 100000), 3);
}

static void
test_the_credit_has_a_limit(void **state)
{
	Spin late = { 0 }, held_up = { 0 };

	(void) state;
	come(&late, 1000000);
	assert_int_equal(forgiven(&late, 100000), 20);
	come(&held_up, 1000000);
	assert_int_equal(forgiven(&held_up, 4000000), 0); /* a tick of the scheduler */
	assert_int_equal(held_up.credit_ns, 0);
}

static void
test_an_ended_connection_is_not_waited_for(void **state)
{
	Spin a = { 0 };

	(void) state;
	assert_int_equal(shutdown(ends[1], SHUT_WR), 0);
	spin_wait(&a, ends[0]);
	assert_int_equal(a.left, 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_a_request_that_is_there_is_not_taken, setup, teardown),
		cmocka_unit_test_setup_teardown(test_in_vain_it_is_tried_less_and_less, setup, teardown),
		cmocka_unit_test_setup_teardown(test_who_becomes_quick_is_noticed, setup, teardown),
		cmocka_unit_test(test_a_client_that_is_seldom_late_is_always_waited_for),
		cmocka_unit_test(test_no_more_is_lost_than_was_saved),
		cmocka_unit_test(test_the_credit_has_a_limit),
		cmocka_unit_test_setup_teardown(test_an_ended_connection_is_not_waited_for, setup, teardown),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
