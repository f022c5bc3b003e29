/*
 * proc.c - processes and the machine.
 *
 * Runs in the postmaster and at the start of each child. No locks.
 */
#define _GNU_SOURCE
#include "port/proc.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <unistd.h>
#ifdef __GLIBC__
#include <malloc.h>
#endif
#ifdef __linux__
#include <sys/prctl.h>
#include <sys/random.h>
#endif

#include "common/elog.h"

bool
proc_die_with_parent(pid_t parent)
{
#ifdef __linux__
	/* The parent may have gone before prctl: then nobody would send the signal. */
	return prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent;
#else
	(void) parent;
	return false;
#endif
}

void
proc_never_outlive(pid_t parent)
{
	if (!proc_die_with_parent(parent) && getppid() != parent)
		_exit(1);
}

void
proc_sched_batch(void)
{
#ifdef __linux__
	struct sched_param param = { 0 };

	(void) sched_setscheduler(0, SCHED_BATCH, &param); /* a hint */
#endif
}

bool
proc_sched_batch_begin(void)
{
#ifdef __linux__
	struct sched_param param = { 0 };

	return sched_getscheduler(0) == SCHED_OTHER && sched_setscheduler(0, SCHED_BATCH, &param) == 0;
#else
	return false;
#endif
}

void
proc_sched_batch_end(void)
{
#ifdef __linux__
	struct sched_param param = { 0 };

	(void) sched_setscheduler(0, SCHED_OTHER, &param); /* a hint; sched(7) asks no privilege for it */
#endif
}

void
proc_let_others_first(void)
{
	(void) !nice(10); /* a hint */
}

Status
proc_random(void *out, size_t len)
{
	size_t done = 0;

	while (done < len) {
		size_t part = len - done < 256 ? len - done : 256; /* never interrupted, and getentropy's limit */
#ifdef __linux__
		ssize_t n = getrandom((char *) out + done, part, 0);
#else
		ssize_t n = getentropy((char *) out + done, part) == 0 ? (ssize_t) part : -1;
#endif

		if (n > 0)
			done += (size_t) n;
		else if (errno != EINTR)
			return status_fail_errno(ST_INTERNAL, "cannot get random bytes from the system");
	}
	return ST_OK;
}

bool
proc_read_text(const char *path, char *out, size_t size)
{
	int fd = open(path, O_RDONLY | O_CLOEXEC);
	size_t len = 0;
	ssize_t n = fd >= 0 ? 1 : -1;

	while (n > 0 && len + 1 < size) {
		n = read(fd, out + len, size - 1 - len);
		if (n > 0)
			len += (size_t) n;
		else if (n < 0 && errno == EINTR)
			n = 1;
	}
	if (fd >= 0)
		close(fd);
	out[len] = '\0';
	return n >= 0;
}

uint64_t
proc_queued_ns(void)
{
	char text[80];
	unsigned long long ran, queued;

	if (!proc_read_text("/proc/self/schedstat", text, sizeof text) ||
		sscanf(text, "%llu %llu", &ran, &queued) != 2)
		return 0;
	return queued;
}

void
proc_system_name(char *out, size_t size)
{
	struct utsname u;

	if (uname(&u) < 0)
		snprintf(out, size, "unknown");
	else
		snprintf(out, size, "%s %s %s", u.sysname, u.release, u.machine);
}

uint64_t
proc_memory_bytes(void)
{
	long pages = sysconf(_SC_PHYS_PAGES), page = sysconf(_SC_PAGESIZE);

	return pages > 0 && page > 0 ? (uint64_t) pages * (uint64_t) page : 0;
}

uint64_t
proc_private_bytes(long pid)
{
	unsigned long long resident = 0, shared = 0;
#ifdef __linux__
	long page = sysconf(_SC_PAGESIZE);
	char path[48] = "/proc/self/statm", text[128] = ""; /* proc(5): size resident shared ..., in pages */
	int fd;

	if (pid != 0)
		snprintf(path, sizeof path, "/proc/%ld/statm", pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return 0;
	if (read(fd, text, sizeof text - 1) <= 0 || sscanf(text, "%*u %llu %llu", &resident, &shared) != 2)
		resident = shared = 0;
	close(fd);
	return resident > shared ? (resident - shared) * (uint64_t) page : 0;
#else
	(void) pid;
	return resident - shared;
#endif
}

void
proc_trim_memory(void)
{
#ifdef __GLIBC__
	(void) malloc_trim(0);
#endif
}

/* glibc unmaps each block above one threshold when it is freed, and shortens its heap beyond the other. */
void
proc_keep_memory(size_t bytes)
{
#ifdef __GLIBC__
	(void) mallopt(M_MMAP_THRESHOLD, (int) (bytes / 2));
	(void) mallopt(M_TRIM_THRESHOLD, (int) bytes);
#else
	(void) bytes;
#endif
}

uint64_t
proc_address_limit(void)
{
	struct rlimit r;

	return getrlimit(RLIMIT_AS, &r) == 0 && r.rlim_cur != RLIM_INFINITY ? (uint64_t) r.rlim_cur : 0;
}

void
proc_give_up_protection(const char *file)
{
	char text[16] = "";
	int fd = open(file, O_RDWR | O_CLOEXEC);

	if (fd < 0)
		return; /* no such thing on this system */
	if (read(fd, text, sizeof text - 1) > 0 && text[0] == '-' && pwrite(fd, "0\n", 2, 0) != 2)
		elog(LOG_LEVEL_DEBUG, "%s cannot be raised to 0: %s", file, strerror(errno));
	close(fd);
}

bool
proc_is_terminal(int fd)
{
	return isatty(fd) == 1;
}

void
proc_signal(int signo, ProcSigHandler handler)
{
	struct sigaction act;

	memset(&act, 0, sizeof act);
	act.sa_handler = handler;
	sigemptyset(&act.sa_mask);
	(void) sigaction(signo, &act, NULL); /* fails only for signals that cannot be caught */
}
