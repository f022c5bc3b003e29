/*
 * test_contention_lock.c - turns: one at a time, for whoever waits, and never for ever.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "../../../../backend/ops/contention_lock.h"
#include "../../../lib/child.h"
#include "../../../lib/shared.h"
#include "backend/identity.h"
#include "ipc/procslot.h"
#include "port/clock.h"

#define PROCESSES 4
#define CHILDREN 11 /* of one test, at most */
#define ROUNDS 300
#define AN_HOUR UINT64_C(3600000000000)
#define FOR_EVER UINT64_MAX
#define PATIENT (&(ContentionWait){ .deadline_ns = FOR_EVER })

typedef struct Seen {
	_Atomic int inside, most, taken, heeded;
	_Atomic bool late; /* an owner was held up for so long that its turn may have been void */
} Seen;

static Seen *seen;
static uint32_t lock;

static Slice
key(void)
{
	return slice_str("key");
}

static int
setup(void **state)
{
	(void) state;
	procslot_shmem_init(shared_new(procslot_shmem_size(PROC_AUX_COUNT + CHILDREN + 1)),
						PROC_AUX_COUNT + CHILDREN + 1);
	contention_locks_shmem_init(shared_new(contention_locks_shmem_size()));
	seen = shared_new(sizeof *seen);
	procslot_attach(PROC_AUX_COUNT, PROC_BACKEND);
	lock = contention_lock_of(key());
	return 0;
}

static int
teardown(void **state)
{
	(void) state;
	procslot_detach();
	shared_free_all();
	return 0;
}

static pid_t
fork_process(int i, void (*body)(void))
{
	pid_t pid = fork();

	assert_true(pid >= 0);
	if (pid == 0) {
		my_slot = NULL;
		procslot_attach(PROC_AUX_COUNT + 1 + i, PROC_BACKEND);
		body();
		_exit(0);
	}
	return pid;
}

static void
release_since(uint64_t began_ns)
{
	if (clock_mono_ns() - began_ns > CONTENTION_LOCK_MS / 2 * UINT64_C(1000000))
		seen->late = true;
	contention_lock_release(lock);
}

static void
contend_for_lock(void)
{
	for (int i = 0; i < ROUNDS; i++) {
		uint64_t began;
		int n;

		if (!contention_lock_acquire(lock, FOR_EVER))
			_exit(1);
		began = clock_mono_ns();
		n = atomic_fetch_add(&seen->inside, 1) + 1;
		if (n > seen->most)
			seen->most = n;
		seen->taken++;
		if (i % 16 == 0)
			nanosleep(&(struct timespec){ .tv_nsec = 100000 }, NULL);
		seen->inside--;
		release_since(began);
	}
}

static void
one_at_a_time(void **state)
{
	pid_t pid[PROCESSES];

	(void) state;
	for (int i = 0; i < PROCESSES; i++)
		pid[i] = fork_process(i, contend_for_lock);
	for (int i = 0; i < PROCESSES; i++)
		assert_int_equal(end_of(pid[i]), 0);
	assert_int_equal(seen->taken, PROCESSES * ROUNDS);
	assert_true(seen->most == 1 || seen->late);
	assert_false(contention_lock_is_held(lock));
}

static void
take_and_die(void)
{
	if (contention_lock_acquire(lock, FOR_EVER))
		contention_lock_block_plain_writes(lock);
	raise(SIGKILL);
}

/* Nobody waits for a dead owner for longer than a turn lasts. */
static void
a_dead_owner_is_passed(void **state)
{
	uint64_t began;

	(void) state;
	assert_int_equal(end_of(fork_process(0, take_and_die)), -SIGKILL);
	assert_true(contention_lock_is_held(lock) && contention_locks_block_writes());
	began = clock_mono_ns();
	assert_false(contention_lock_acquire(lock, began + 1000000)); /* who is in a hurry goes on without */
	contention_lock_await(key(), PATIENT);
	assert_true(clock_mono_ns() - began >= CONTENTION_LOCK_MS / 2 * UINT64_C(1000000));
	assert_true(contention_lock_acquire(lock, FOR_EVER));
	contention_lock_release(lock);
	assert_false(contention_lock_is_held(lock));
	contention_lock_await(key(), PATIENT);
	assert_false(contention_locks_block_writes());
}

static void
heed_once(void)
{
	contention_lock_await(key(), PATIENT);
	seen->heeded = 1 + seen->inside;
}

/* A plain write waits only for an owner that insists, and then until it is done. */
static void
plain_writes_wait_for_a_blocking_lock(void **state)
{
	uint64_t began = clock_mono_ns();
	pid_t pid;

	(void) state;
	assert_true(contention_lock_acquire(lock, FOR_EVER));
	assert_false(contention_locks_block_writes());
	contention_lock_await(key(), PATIENT);
	contention_lock_block_plain_writes(lock);
	assert_true(contention_locks_block_writes());
	seen->inside = 1;
	pid = fork_process(0, heed_once);
	nanosleep(&(struct timespec){ .tv_nsec = 20000000 }, NULL); /* it may sleep by now, or not */
	seen->inside = 0;
	release_since(began);
	assert_int_equal(end_of(pid), 0);
	assert_true(seen->heeded == 1 || seen->late);
}

static const CheckedRange ranges[] = { { { (const uint8_t *) "c", 1 }, { (const uint8_t *) "e", 1 } },
									   { { (const uint8_t *) "m", 1 }, { (const uint8_t *) "p", 1 } } };

/* The turn ends at once, so nobody sleeps, and the result says who would have. */
static void
block_writes_briefly(const CheckedRange *on, size_t n)
{
	assert_true(range_lock_acquire(on, n, NULL, 1, FOR_EVER) != 0);
}

static bool
waits(const char *first, const char *last)
{
	return range_lock_await(slice_str(first), slice_str(last), PATIENT);
}

static void
write_beside_and_into_ranges(void)
{
	seen->heeded = !waits("b", "b") && waits("c", "c") && waits("dd", "dd") && !waits("f", "l") &&
				   waits("a", "z") && waits("o", "o") && !waits("q", "q") && !waits("", "");
}

static void
write_anywhere(void)
{
	seen->heeded = contention_lock_would_block(slice_str("b"), slice_str("b"), FOR_EVER);
}

static bool
child_says(int i, void (*body)(void))
{
	assert_int_equal(end_of(fork_process(i, body)), 0);
	return seen->heeded;
}

static void
writes_into_ranges_wait(void **state)
{
	(void) state;
	block_writes_briefly(ranges, 2);
	assert_false(waits("c", "c")); /* the owner does not */
	assert_true(child_says(0, write_beside_and_into_ranges));
}

static void
all_writes_wait_only_as_long_as_is_said(void **state)
{
	(void) state;
	assert_true(range_lock_acquire(ranges, 2, NULL, AN_HOUR, FOR_EVER) != 0);
	range_lock_block_all_keys(FOR_EVER);
	assert_true(child_says(0, write_anywhere));
	range_lock_block_all_keys(clock_mono_ns());
	assert_false(child_says(1, write_anywhere));
	range_lock_block_all_keys(FOR_EVER);
	range_lock_release();
	assert_false(child_says(2, write_anywhere));
}

static void
write_between_the_prefixes(void)
{
	seen->heeded = !waits("a:k", "a:k") && !waits("n:k", "n:k") && waits("0", "0") &&
				   waits("m:050", "m:050") && waits("m:099", "m:099") && waits("z:1", "z:1");
}

static void
many_keys_are_joined_at_the_smallest_gaps(void **state)
{
	char names[102][8] = { "0", [101] = "z:1" };
	CheckedRange keys[102];

	(void) state;
	for (unsigned i = 0; i < 100; i++)
		snprintf(names[i + 1], sizeof names[i], "m:%03u", i);
	for (int i = 0; i < 102; i++)
		keys[i] = (CheckedRange){ slice_str(names[i]), slice_of(names[i], strlen(names[i]) + 1) };
	block_writes_briefly(keys, 102);
	assert_true(child_says(0, write_between_the_prefixes));
}

/* Each call is for another range, and is in a hurry. The process ends with its turn. */
static void
take_the_next_range(void)
{
	uint8_t bounds[2] = { (uint8_t) (2 * seen->taken), (uint8_t) (2 * seen->taken + 1) };
	CheckedRange range = { slice_of(bounds, 1), slice_of(bounds + 1, 1) };

	seen->heeded = range_lock_acquire(&range, 1, NULL, AN_HOUR,
									  clock_mono_ns() + CONTENTION_LOCK_MS * UINT64_C(500000)) != 0;
}

static void
take_it_as_another_user(void)
{
	identity_set("other", (Credential){ .kind = LOGIN_PASSWORD });
	take_the_next_range();
}

static void
a_user_has_half_of_the_range_locks(void **state)
{
	(void) state;
	for (; seen->taken < 8; seen->taken++)
		assert_true(child_says(seen->taken, take_the_next_range));
	assert_false(child_says(8, take_the_next_range));
	assert_true(child_says(9, take_it_as_another_user));
	assert_false(child_says(10, take_it_as_another_user)); /* the range is taken now */
}

#define TEST(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(one_at_a_time),
		TEST(a_dead_owner_is_passed),
		TEST(plain_writes_wait_for_a_blocking_lock),
		TEST(writes_into_ranges_wait),
		TEST(all_writes_wait_only_as_long_as_is_said),
		TEST(many_keys_are_joined_at_the_smallest_gaps),
		TEST(a_user_has_half_of_the_range_locks),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
