/* test_proc.c - children that die with their parent, signals, random bytes. */
#define _GNU_SOURCE
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "../../lib/child.h"
#include "port/clock.h"
#include "port/proc.h"

static void
random_bytes_differ(void **state)
{
	uint8_t a[1000] = { 0 }, b[1000] = { 0 };
	size_t zeroes = 0;

	(void) state;
	assert_int_equal(proc_random(a, sizeof a), ST_OK);
	assert_int_equal(proc_random(b, sizeof b), ST_OK);
	assert_memory_not_equal(a, b, 16);
	assert_memory_not_equal(a + sizeof a - 16, b + sizeof b - 16, 16);
	for (size_t i = 0; i < sizeof a; i++)
		zeroes += a[i] == 0;
	assert_true(zeroes < 50);
	assert_int_equal(proc_random(a, 0), ST_OK);
}

#ifdef __linux__
/* Their size is 0 for fstat(). */
static void
files_of_the_kernel(void **state)
{
	char text[64], line[64], cut[3];

	(void) state;
	assert_true(proc_read_text("/proc/self/stat", text, sizeof text));
	snprintf(line, sizeof line, "%d (test_proc) ", (int) getpid());
	assert_memory_equal(text, line, strlen(line));
	assert_int_equal(strlen(text), sizeof text - 1);
	assert_true(proc_read_text("/proc/self/stat", cut, sizeof cut));
	assert_int_equal(strlen(cut), 2);
	assert_false(proc_read_text("/proc/self/none", text, sizeof text));
	assert_string_equal(text, "");
}
#endif

static void
the_machine(void **state)
{
	(void) state;
	assert_true(proc_memory_bytes() > 1 << 20);
	proc_sched_batch();
	proc_title("test_proc");
}

static volatile sig_atomic_t count;

static void
on_signal(int signo)
{
	(void) signo;
	count++;
}

static void
signals(void **state)
{
	struct sigaction act;

	(void) state;
	proc_signal(SIGUSR1, on_signal);
	assert_int_equal(raise(SIGUSR1), 0);
	assert_int_equal(raise(SIGUSR1), 0); /* the handler stays */
	assert_int_equal(count, 2);
	assert_int_equal(sigaction(SIGUSR1, NULL, &act), 0);
	assert_int_equal(act.sa_flags & SA_RESTART, 0);
	proc_signal(SIGUSR1, SIG_IGN);
	assert_int_equal(raise(SIGUSR1), 0);
	assert_int_equal(count, 2);
	proc_signal(SIGUSR1, SIG_DFL);
}

#ifdef __linux__
/*
 * A parent with a child that sleeps for ever: when the parent is killed the child's end of a pipe must close.
 */
static void
children_die_with_their_parent(void **state)
{
	int ends[2];
	char ready;
	pid_t parent;
	uint64_t start = clock_mono_ns();

	(void) state;
	assert_int_equal(pipe(ends), 0);
	parent = fork();
	if (parent == 0) {
		pid_t me = getpid();

		close(ends[0]);
		if (fork() == 0) {
			if (!proc_die_with_parent(me) || write(ends[1], "r", 1) != 1)
				_exit(1);
			alarm(60); /* should all else fail */
			for (;;)
				pause();
		}
		for (;;)
			pause();
	}
	assert_true(parent > 0);
	close(ends[1]);
	assert_int_equal(read(ends[0], &ready, 1), 1);
	assert_int_equal(kill(parent, SIGKILL), 0);
	assert_int_equal(waitpid(parent, NULL, 0), parent);
	assert_int_equal(read(ends[0], &ready, 1), 0); /* end of file: nobody holds the pipe any more */
	close(ends[0]);
	assert_true(clock_mono_ns() - start < UINT64_C(50) * 1000000000); /* not by the alarm */
}

static void
a_parent_that_has_gone_is_noticed(void **state)
{
	pid_t pid = fork();

	(void) state;
	if (pid == 0)
		_exit(proc_die_with_parent(getpid()) ? 1 : 0); /* that is not our parent */
	assert_true(pid > 0);
	assert_int_equal(end_of(pid), 0);
	pid = fork();
	if (pid == 0) {
		proc_never_outlive(getpid());
		_exit(0);
	}
	assert_true(pid > 0);
	assert_int_not_equal(end_of(pid), 0);
}

/* A plain file instead of the kernel's: lowering the real value needs a privilege. */
static void
protection_is_given_up(void **state)
{
	static const struct {
		const char *before, *after;
	} cases[] = { { "-900\n", "0\n" }, { "0\n", "0\n" }, { "300\n", "300\n" } };

	(void) state;
	for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
		char path[] = "/tmp/kvd_oom.XXXXXX", got[16] = "";
		int fd = mkstemp(path);

		assert_true(fd >= 0);
		assert_int_equal(write(fd, cases[i].before, strlen(cases[i].before)), strlen(cases[i].before));
		proc_give_up_protection(path);
		assert_true(pread(fd, got, sizeof got - 1, 0) > 0);
		assert_int_equal(strncmp(got, cases[i].after, strlen(cases[i].after)), 0);
		close(fd);
		unlink(path);
	}
	proc_give_up_protection("/nowhere/oom_score_adj");
}
#endif

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(random_bytes_differ),
		cmocka_unit_test(the_machine),
		cmocka_unit_test(signals),
#ifdef __linux__
		cmocka_unit_test(files_of_the_kernel),
		cmocka_unit_test(children_die_with_their_parent),
		cmocka_unit_test(a_parent_that_has_gone_is_noticed),
		cmocka_unit_test(protection_is_given_up),
#endif
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
