/*
 * test_gather.c - whom the WAL writer waits for before the next sync, and how often it tries.
 *
 * The test is the WAL writer; backends are children.
 */
#include "engine_test.h"

#include <sys/socket.h>

#include "../../../storage/gather.h"

#define BACKENDS 3
#define SHORT_NS UINT64_C(1000000)
#define ENDLESS_NS UINT64_C(120000000000) /* no wait that works lasts so long */
#define NEVER (UINT64_C(1) << 50)         /* a position that no test reaches */
#define FLUSH 0                           /* an order: write a record, and flush it */

static pid_t pids[BACKENDS];
static int clients[BACKENDS];

/* An order is a position. The backend leaves a reply for it, once the one before has gone. */
static _Noreturn void
backend(int i, int fd)
{
	uint8_t key[5];
	uint64_t want;
	Conn conn;

	alarm(300); /* should the test be gone */
	my_slot = NULL;
	procslot_attach(PROC_AUX_COUNT + 1 + i, PROC_BACKEND);
	conn_open(&conn, fd);
	while (recv(fd, &want, sizeof want, MSG_WAITALL) == (ssize_t) sizeof want) {
		if (want == FLUSH) {
			while (atomic_load(&kvs->want[PROC_WALWRITER]) == 0)
				clock_nap_us(100);
			write_op(&(Op){ .kind = OP_PUT, .key = number_key(1, key) });
			continue;
		}
		while (!delegate_ready(&conn))
			clock_nap_us(100);
		delegate_wait();
		delegate_buffer()[0] = 'a';
		delegate_offer(1, want, wal_generation());
	}
	procslot_detach();
	_exit(0);
}

static int
become_walwriter(void **state)
{
	(void) state;
	enter_new_dir();
	start_engine();
	procslot_detach();
	procslot_attach(PROC_WALWRITER, PROC_WALWRITER);
	return 0;
}

static int
setup(void **state)
{
	(void) state;
	for (int i = 0; i < BACKENDS; i++) {
		int pair[2];

		CHECK(socketpair(AF_UNIX, SOCK_STREAM, 0, pair) == 0);
		pids[i] = fork();
		CHECK(pids[i] >= 0);
		if (pids[i] == 0)
			backend(i, pair[1]);
		close(pair[1]);
		clients[i] = pair[0];
	}
	return 0;
}

static int
teardown(void **state)
{
	(void) state;
	for (int i = 0; i < BACKENDS; i++) {
		CHECK(shutdown(clients[i], SHUT_WR) == 0);
		CHECK(end_of(pids[i]) == 0);
		procslot_mark_dead(PROC_AUX_COUNT + 1 + i);
		close(clients[i]);
	}
	procslot_reap(kvstore_slot_cleared);
	return 0;
}

static void
order(int i, uint64_t want)
{
	assert_int_equal(send(clients[i], &want, sizeof want, 0), sizeof want);
}

static void
await_replies(int n)
{
	uint64_t until_ns = clock_mono_ns() + ENDLESS_NS;

	while (delegate_count() != n) {
		assert_true(clock_mono_ns() < until_ns);
		delegate_collect();
		clock_nap_us(100);
	}
}

/* Backends 0 and 1 have their answers. */
static void
answer_two(void)
{
	order(0, kvstore_applied());
	order(1, kvstore_applied());
	await_replies(2);
	assert_int_equal(delegate_send(kvstore_applied(), wal_commit(), wal_generation(), 60000), 2);
}

static void
the_wait_ends_when_all_are_back(void **state)
{
	(void) state;
	answer_two();
	order(1, NEVER);
	order(0, NEVER);
	assert_true(gather_wait(ENDLESS_NS));
	assert_int_equal(delegate_count(), 2);
}

static void
another_client_does_not_stand_in(void **state)
{
	(void) state;
	answer_two();
	order(1, NEVER);
	order(2, NEVER);
	await_replies(2);
	assert_false(gather_wait(SHORT_NS));
}

static void
who_is_back_too_late_was_waited_for_in_vain(void **state)
{
	(void) state;
	answer_two();
	order(0, NEVER);
	order(1, NEVER);
	await_replies(2);
	assert_false(gather_wait(0));
}

static void
a_reply_that_another_has_flushed_for_does_not_wait(void **state)
{
	uint64_t began = clock_mono_ns();

	(void) state;
	answer_two();
	order(0, kvstore_applied() + 8);
	await_replies(1);
	order(2, FLUSH);
	assert_false(gather_wait(ENDLESS_NS));
	assert_true(clock_mono_ns() - began < ENDLESS_NS);
	assert_int_equal(atomic_load(&kvs->want[PROC_WALWRITER]), 0);
}

/* In how many of so many rounds it waits, if every nth wait is in vain; 0: none is. */
static int
waits_in(Gather *g, int rounds, int nth)
{
	int waits = 0;

	for (int i = 0; i < rounds; i++) {
		if (!gather_due(g))
			continue;
		waits++;
		gather_learn(g, nth == 0 || waits % nth != 0);
	}
	return waits;
}

static void
it_waits_as_often_as_that_pays(void **state)
{
	Gather g = { 0 };

	(void) state;
	assert_int_equal(waits_in(&g, 1000, 0), 1000);
	assert_in_range(waits_in(&g, 1000, 10), 900, 920);
	assert_in_range(waits_in(&g, 100 * GATHER_PAUSE_MAX, 1), 100, 115);
	assert_in_range(waits_in(&g, 100 * GATHER_PAUSE_MAX, 2), 190, 210);
	/* After the longest pause it finds out that the clients have changed, and soon forgets the old ones. */
	assert_in_range(waits_in(&g, GATHER_PAUSE_MAX + 100, 0), 100, GATHER_PAUSE_MAX + 100);
	assert_in_range(waits_in(&g, 1000, 10), 900, 920);
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_wait_ends_when_all_are_back),
		TEST(another_client_does_not_stand_in),
		TEST(who_is_back_too_late_was_waited_for_in_vain),
		TEST(a_reply_that_another_has_flushed_for_does_not_wait),
		cmocka_unit_test(it_waits_as_often_as_that_pays),
	};

	return cmocka_run_group_tests(tests, become_walwriter, engine_test_teardown);
}
