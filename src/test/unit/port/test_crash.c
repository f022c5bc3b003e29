/*
 * test_crash.c - what a process says that crashes, how it ends, and what is in no core.
 *
 * Why so: the report is all that a developer gets, so the command in it is typed as it stands and has to name the
 * functions that were running. Each crash is that of a child.
 */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/elog.h"
#include "port/core.h"
#include "port/crash.h"

#ifdef __clang__
#define NOINLINE __attribute__((noinline))
#else
#define NOINLINE __attribute__((noinline, noclone))
#endif

static const int all[] = { SIGSEGV, SIGABRT, SIGBUS, SIGILL, SIGFPE, SIGSYS };
static char said[8192], found[8192];

static volatile int depth;
static int *volatile nowhere;

NOINLINE static void
writes_to_nowhere(void)
{
	nowhere[2] = 1;
	depth++;
}

NOINLINE static void
calls_it(void)
{
	writes_to_nowhere();
	depth++;
}

NOINLINE static void
gives_up(void)
{
	abort();
}

NOINLINE static int
never_ends(int n)
{
	volatile char frame[1000];

	frame[n % 1000] = (char) n;
	if (depth < 0) /* the compiler does not know better */
		return n;
	return never_ends(n + 1) + frame[n % 1000];
}

static void
fills_its_stack(void)
{
	depth = never_ends(0);
}

static void
is_shot(void)
{
	pid_t pid = getpid();

	if (fork() == 0) { /* by another process */
		kill(pid, SIGBUS);
		_exit(0);
	}
	for (;;)
		pause();
}

static void
own_handler(int signo)
{
	_exit(signo == SIGSEGV ? 77 : 78);
}

static void
has_a_handler(void)
{
	signal(SIGSEGV, own_handler);
	crash_begin();
	raise(SIGSEGV);
}

/* Everything that comes out of a pipe, as text. */
static void
read_all(int fd, char *out, size_t size)
{
	size_t len = 0;
	ssize_t n;

	while ((n = read(fd, out + len, size - 1 - len)) > 0)
		len += (size_t) n;
	out[len] = '\0';
	close(fd);
}

/* Run f in a child that crashes; how it ended. What it logged is in `said`. */
static int
end_of(void (*f)(void))
{
	int ends[2], status;
	pid_t pid;

	assert_int_equal(pipe(ends), 0);
	pid = fork();
	if (pid == 0) {
		elog_setup(ends[1], LOG_LEVEL_LOG, false);
		for (size_t i = 0; i < sizeof all / sizeof all[0]; i++)
			signal(all[i], SIG_DFL); /* not those of the test's framework */
		core_allow(false);
		if (f != has_a_handler)
			crash_begin();
		f();
		_exit(99);
	}
	assert_true(pid > 0);
	close(ends[1]);
	read_all(ends[0], said, sizeof said);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	return status;
}

/* Type the command of the report as it stands; what it prints is in `found`. False: not on this machine. */
static bool
can_look_up(void)
{
	const char *command = strstr(said, "addr2line ");
	int ends[2], status;
	pid_t pid;

#if !defined __linux__ || !(defined __x86_64__ || defined __aarch64__)
	return false;
#endif
	assert_non_null(command);
	assert_int_equal(pipe(ends), 0);
	pid = fork();
	if (pid == 0) {
		dup2(ends[1], 1);
		execl("/bin/sh", "sh", "-c", command, (char *) NULL);
		_exit(127);
	}
	close(ends[1]);
	read_all(ends[0], found, sizeof found);
	assert_int_equal(waitpid(pid, &status, 0), pid);
	assert_true(WIFEXITED(status));
	if (WEXITSTATUS(status) == 127) /* no such program */
		return false;
	assert_int_equal(WEXITSTATUS(status), 0);
	return true;
}

static void
assert_died(int status, int signo)
{
	assert_true(WIFSIGNALED(status));
	assert_int_equal(WTERMSIG(status), signo);
}

static void
a_wild_store(void **state)
{
	char *first;

	(void) state;
	assert_died(end_of(calls_it), SIGSEGV);
	assert_non_null(strstr(said, "PANIC:  crashed: SIGSEGV at address 0x8\n"));
	if (!can_look_up())
		skip();
	first = strstr(found, "writes_to_nowhere at ");
	assert_ptr_equal(first, found);
	assert_non_null(strstr(found, "\ncalls_it at "));
	assert_non_null(strstr(found, "\nend_of at "));
	assert_non_null(strstr(found, "main at "));
}

static void
an_abort(void **state)
{
	(void) state;
	assert_died(end_of(gives_up), SIGABRT);
	assert_non_null(strstr(said, "PANIC:  crashed: SIGABRT\n"));
	if (!can_look_up())
		skip();
	assert_non_null(strstr(found, "gives_up at "));
}

static void
a_full_stack(void **state)
{
	(void) state;
	assert_died(end_of(fills_its_stack), SIGSEGV);
	assert_non_null(strstr(said, "PANIC:  crashed: SIGSEGV at the end of its stack\n"));
	if (!can_look_up())
		skip();
	assert_non_null(strstr(found, "never_ends at "));
}

static void
a_signal_from_outside(void **state)
{
	(void) state;
	assert_died(end_of(is_shot), SIGBUS);
	assert_non_null(strstr(said, "PANIC:  crashed: SIGBUS, sent by process "));
}

static void
handlers_stay(void **state)
{
	int status;

	(void) state;
	status = end_of(has_a_handler);
	assert_true(WIFEXITED(status));
	assert_int_equal(WEXITSTATUS(status), 77);
	assert_string_equal(said, "");
}

/* ---- cores */

static void
limits(void **state)
{
	struct rlimit r;
	char filter[16] = "";
	int fd;

	(void) state;
	core_allow(true);
	assert_true(core_allowed());
	assert_int_equal(getrlimit(RLIMIT_CORE, &r), 0);
	assert_true(r.rlim_cur == r.rlim_max);
	core_allow(false);
	assert_false(core_allowed());
	assert_int_equal(getrlimit(RLIMIT_CORE, &r), 0);
	assert_true(r.rlim_cur == 0);
	fd = open("/proc/self/coredump_filter", O_RDONLY);
	if (fd < 0)
		skip();
	assert_true(read(fd, filter, sizeof filter - 1) > 0);
	close(fd);
	assert_int_equal(strtol(filter, NULL, 16), 0);
}

static void
asked_for(void **state)
{
	(void) state;
	setenv("KVD_CORE_DUMPS", "on", 1);
	core_allow_if_asked();
	assert_true(core_allowed());
	setenv("KVD_CORE_DUMPS", "off", 1);
	core_allow_if_asked();
	assert_false(core_allowed());
	setenv("KVD_CORE_DUMPS", "yes", 1);
	core_allow_if_asked();
	assert_true(core_allowed());
	unsetenv("KVD_CORE_DUMPS");
	core_allow_if_asked();
	assert_false(core_allowed());
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_wild_store),  cmocka_unit_test(an_abort),
		cmocka_unit_test(a_full_stack),  cmocka_unit_test(a_signal_from_outside),
		cmocka_unit_test(handlers_stay), cmocka_unit_test(limits),
		cmocka_unit_test(asked_for),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
