/*
 * proc_begin.c - the first steps of every program, which guard against unusual ways of being started.
 *
 * - Without standard descriptors: a file or socket that is opened while one of 0 to 2 is closed gets its number, and
 *   what is printed or logged then goes into it. So every program of ours takes the free ones first, and a library
 *   keeps out of their range.
 * - As process 1 of a container: the kernel drops signals that it has no handler for (pid_namespaces(7)), so that it
 *   would ignore Ctrl-C and `docker stop`.
 * - With a limit on the size of files: SIGXFSZ would end it without a word. Ignored, it is EFBIG (getrlimit(2)).
 * - To leave cores when it crashes: they would hold what users store (core.h). It writes a report instead (crash.h).
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "port/core.h"
#include "port/crash.h"
#include "port/proc.h"

#define FIRST_ORDINARY_FD 3
#define EXIT_OF_SIGNAL 128 /* Shells report a death by signal as this number plus the signal. */

static void
take_standard_fds(void)
{
	for (int fd = 0; fd < FIRST_ORDINARY_FD; fd++) {
		if (fcntl(fd, F_GETFD) != -1 || errno != EBADF)
			continue;
		/*
		 * /dev/null is opened in the wrong direction, so that a read or a write still fails with EBADF, as on a closed
		 * descriptor, and gives no false end of file or success.
		 */
		if (open("/dev/null", fd == 0 ? O_WRONLY : O_RDONLY) != fd) {
			if (fd < 2)
				fprintf(stderr, "descriptor %d is closed, and /dev/null cannot be opened in its place\n", fd);
			_exit(EXIT_NO_STANDARD_FDS);
		}
	}
}

static void
on_stop(int signo)
{
	_exit(EXIT_OF_SIGNAL + signo);
}

void
proc_default_stops(void)
{
	static const int stops[] = { SIGTERM, SIGINT, SIGQUIT };

	for (size_t i = 0; i < sizeof stops / sizeof stops[0]; i++)
		proc_signal(stops[i], proc_is_first() ? on_stop : SIG_DFL);
}

void
proc_begin(void)
{
	take_standard_fds();
	core_allow_if_asked();
	crash_begin();
	proc_signal(SIGXFSZ, SIG_IGN);
	/* If a parent has ignored this signal, waitpid() cannot tell how a child has ended. */
	proc_signal(SIGCHLD, SIG_DFL);
	if (proc_is_first()) /* Other processes keep the signal dispositions that they have inherited. */
		proc_default_stops();
}

bool
proc_is_first(void)
{
	return getpid() == 1;
}

int
proc_above_standard(int fd)
{
	int higher, err;

	if (fd < 0 || fd >= FIRST_ORDINARY_FD)
		return fd;
	higher = fcntl(fd, F_DUPFD_CLOEXEC, FIRST_ORDINARY_FD);
	err = errno;
	close(fd);
	errno = err;
	return higher;
}

int
proc_output_end(const char *program, int code, int lost)
{
	if (fflush(stdout) == 0 && !ferror(stdout))
		return code;
	fprintf(stderr, "%s: cannot write the output: %s\n", program, strerror(errno));
	return lost;
}

int
proc_most_fds(void)
{
	struct rlimit r;

	if (getrlimit(RLIMIT_NOFILE, &r) != 0)
		return _POSIX_OPEN_MAX;
	if (r.rlim_cur != r.rlim_max) {
		rlim_t soft = r.rlim_cur;

		r.rlim_cur = r.rlim_max;
		if (setrlimit(RLIMIT_NOFILE, &r) != 0)
			/* macOS refuses a limit above OPEN_MAX. */
			r.rlim_cur = soft;
	}
	return r.rlim_cur < INT_MAX ? (int) r.rlim_cur : INT_MAX;
}
