/*
 * net_lookup.c - the addresses of a name, looked up by a process of its own.
 *
 * getaddrinfo() blocks as long as the name service takes: twice 5 s for each server that does not answer
 * (resolv.conf(5)). The process that runs Raft must not stall like that, and the server has no threads. So a forked
 * child asks, writes one answer into a pipe that the parent polls, and exits.
 *
 * The child closes the descriptors that it inherits, so that it keeps no port or connection open. It takes no locks
 * and touches no shared memory, so it can be killed at any time. Its signals stay blocked, except for an alarm that
 * limits its life.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#ifdef __linux__
#include <sys/syscall.h>
#endif

#include "port/child.h"
#include "port/net.h"
#include "port/proc.h"

#define CHILD_SECONDS                                                                                        \
	120 /* The child exits after this time, in case the system cannot kill it with its parent. */
#define DESCRIPTORS_MAX                                                                                      \
	65536 /* Without close_range(), the child closes at most this many descriptors, one by one. */
#define WHY_MAX 160

/* The child's answer to its parent. It is small enough that a pipe transfers it atomically. */
typedef struct Answer {
	int32_t n; /* The number of addresses. If it is 0, `why` has the reason. */
	NetAddress address[NET_LOOKUP_ADDRESSES];
	bool is_unknown;
	char why[WHY_MAX];
} Answer;
_Static_assert(sizeof(Answer) <= _POSIX_PIPE_BUF, "written and read as a whole");

/*
 * For tests, sleeps for the milliseconds in the file that KVD_TEST_LOOKUP names. If " fail" or " unknown" follows the
 * number, it then fails as net_resolve() would. Without that file it returns OK at once.
 */
static Status
test_delay(const char *host)
{
	const char *path = getenv("KVD_TEST_LOOKUP");
	char text[32] = "", *rest;
	FILE *f = path != NULL ? fopen(path, "r") : NULL;
	struct timespec t;
	long ms;

	if (f == NULL)
		return ST_OK;
	if (fgets(text, sizeof text, f) == NULL)
		text[0] = '\0';
	(void) fclose(f);
	ms = strtol(text, &rest, 10);
	t = (struct timespec){ ms / 1000, ms % 1000 * 1000000 };
	while (ms > 0 && nanosleep(&t, &t) != 0 && errno == EINTR)
		;
	if (strncmp(rest, " fail", 5) == 0)
		return status_fail(ST_CANNOT_CONNECT,
						   "cannot resolve \"%.80s\": no name service answers (KVD_TEST_LOOKUP)", host);
	if (strncmp(rest, " unknown", 8) == 0)
		return status_fail(ST_NOT_FOUND, "cannot resolve \"%.80s\": no such name (KVD_TEST_LOOKUP)", host);
	return ST_OK;
}

static void
close_all_but(int keep)
{
#ifdef SYS_close_range
	/* close_range exists since Linux 5.9, but glibc has a function for it only since 2.34. */
	if (syscall(SYS_close_range, 0U, (unsigned) keep - 1, 0U) == 0 &&
		syscall(SYS_close_range, (unsigned) keep + 1, ~0U, 0U) == 0)
		return;
#endif
	{
		long max = sysconf(_SC_OPEN_MAX);

		for (int fd = 0; fd < (max > 0 && max < DESCRIPTORS_MAX ? max : DESCRIPTORS_MAX); fd++)
			if (fd != keep)
				(void) close(fd);
	}
}

static _Noreturn void
look_up(int out, pid_t parent, const char *host, uint16_t port)
{
	Answer a = { 0 };
	sigset_t only_alarm;
	bool named;
	int n = 0;
	Status st;

	proc_signal(SIGALRM, SIG_DFL);
	sigemptyset(&only_alarm);
	sigaddset(&only_alarm, SIGALRM);
	sigprocmask(SIG_UNBLOCK, &only_alarm, NULL);
	alarm(CHILD_SECONDS);
	proc_title("lookup");
	proc_never_outlive(parent);
	if (getppid() != parent)
		_exit(0);
	close_all_but(out);
	proc_begin(); /* The resolver's sockets must not get the descriptors 0 to 2, to which messages go. */
	st = test_delay(host);
	if (st == ST_OK)
		st = net_resolve(host, port, a.address, NET_LOOKUP_ADDRESSES, &n, &named);
	if (st != ST_OK)
		snprintf(a.why, sizeof a.why, "%s", status_detail());
	a.is_unknown = st == ST_NOT_FOUND;
	a.n = n;
	/* If the parent has stopped reading, it needs no answer. */
	(void) !write(out, &a, sizeof a);
	_exit(0);
}

/*
 * Reaps the child, which exits soon after it has answered or was killed. Without `wait` this does not block, and a
 * later call tries again.
 */
static void
reap(NetLookup *l, bool wait)
{
	pid_t got = 0;

	if (l->pid <= 0)
		return;
	do
		got = waitpid(l->pid, NULL, wait ? 0 : WNOHANG);
	while (got < 0 && errno == EINTR);
	if (got != 0)
		l->pid = 0;
}

Status
net_lookup_begin(NetLookup *l, const char *host, uint16_t port)
{
	pid_t parent = getpid(), pid;
	int fds[2];
	Status st;

	net_lookup_drop(l);
	KV_TRY(child_pipe(fds));
	st = child_fork(&pid);
	if (st == ST_OK && pid == 0)
		look_up(fds[1], parent, host, port);
	(void) close(fds[1]);
	if (st != ST_OK) {
		(void) close(fds[0]);
		return st;
	}
	*l = (NetLookup){ .pid = pid, .fd = fds[0], .under_way = true };
	return ST_OK;
}

Status
net_lookup_end(NetLookup *l, NetAddress *out, int max, int *n)
{
	Answer a;
	ssize_t got;

	reap(l, false);
	if (!l->under_way)
		return ST_NOT_FOUND;
	got = read(l->fd, &a, sizeof a);
	if (got < 0 && (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR))
		return ST_BUSY;
	(void) close(l->fd);
	l->under_way = false;
	reap(l, false);
	if (got != (ssize_t) sizeof a)
		return status_fail(ST_CANNOT_CONNECT, "the process that looked up its name ended without an answer");
	l->is_unknown = a.is_unknown;
	if (a.n <= 0)
		return status_fail(ST_CANNOT_CONNECT, "%s", a.why);
	*n = a.n < max ? a.n : max;
	memcpy(out, a.address, (size_t) *n * sizeof *out);
	return ST_OK;
}

void
net_lookup_drop(NetLookup *l)
{
	if (l->under_way)
		(void) close(l->fd);
	l->under_way = false;
	if (l->pid > 0)
		child_signal(l->pid, SIGKILL);
	reap(l, true);
}
