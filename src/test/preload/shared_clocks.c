/*
 * shared_clocks.c - a library for LD_PRELOAD that lets a suite set all clocks of many programs at once.
 *
 * SHARED_CLOCKS names a file that t/Kvd/Clocks.pm writes, and SHARED_CLOCKS_MACHINE the row in it that has the error
 * of this program's wall clock. All times here are nanoseconds. A wait is cut into short real ones, so that it notices
 * a jump. The kernel's own timers, such as those of TCP, keep the real time.
 */
#define _GNU_SOURCE
#undef _FORTIFY_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

#define US INT64_C(1000)
#define MS INT64_C(1000000)
#define SECOND INT64_C(1000000000)
#define SLICE (100 * MS)
#define MACHINES 64
#define SYSCALL_ARGUMENTS 6

/* The suite writes all fields, and sets `busy` meanwhile. */
typedef struct Clocks {
	_Atomic int64_t busy, changes;
	_Atomic int64_t since; /* the real CLOCK_MONOTONIC at the last change */
	_Atomic int64_t ahead; /* how far all clocks were ahead of the real ones then */
	_Atomic int64_t speed;
	_Atomic int64_t wall_error[MACHINES];
} Clocks;

static const Clocks *clocks;
static long machine;

/* Declares `real`, the C library's function of that name. */
#define REAL(name)                                                                                           \
	static __typeof__(name) *real;                                                                           \
	if (real == NULL)                                                                                        \
	*(void **) &real = dlsym(RTLD_NEXT, #name)

__attribute__((constructor)) static void
map_clocks(void)
{
	const char *path = getenv("SHARED_CLOCKS"), *row = getenv("SHARED_CLOCKS_MACHINE");
	int fd = path != NULL ? open(path, O_RDONLY) : -1;
	const void *mapped = fd >= 0 ? mmap(NULL, sizeof *clocks, PROT_READ, MAP_SHARED, fd, 0) : MAP_FAILED;

	machine = row != NULL ? strtol(row, NULL, 10) : 0;
	if (mapped == MAP_FAILED || machine < 0 || machine >= MACHINES) {
		(void) fputs("shared_clocks: SHARED_CLOCKS or SHARED_CLOCKS_MACHINE is wrong\n", stderr);
		_exit(EXIT_FAILURE);
	}
	(void) close(fd);
	clocks = mapped;
}

static int64_t
ns_of(const struct timespec *t)
{
	return t->tv_sec * SECOND + t->tv_nsec;
}

static struct timespec
timespec_of(int64_t ns)
{
	return (struct timespec){ ns / SECOND, ns % SECOND };
}

/* ---- clocks */

static int64_t
real_now(clockid_t clock)
{
	struct timespec t = { 0 };

	REAL(clock_gettime);
	(void) real(clock, &t);
	return ns_of(&t);
}

/* The real clocks are read between two looks at `changes`, so a change of speed never sets a clock back. */
static int64_t
now(clockid_t clock)
{
	if (clocks == NULL)
		return real_now(clock); /* another library's constructor asks */
	for (;;) {
		int64_t changes = clocks->changes, was_busy = clocks->busy;
		int64_t elapsed = real_now(CLOCK_MONOTONIC) - clocks->since;
		int64_t t = real_now(clock) + clocks->ahead + elapsed * (clocks->speed - 1);

		if (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)
			t += clocks->wall_error[machine];
		if (was_busy == 0 && clocks->busy == 0 && clocks->changes == changes)
			return t;
		(void) sched_yield();
	}
}

int
clock_gettime(clockid_t clock, struct timespec *out)
{
	REAL(clock_gettime);
	if (clock < 0 || clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID)
		return real(clock, out);
	*out = timespec_of(now(clock));
	return 0;
}

time_t
time(time_t *out)
{
	time_t t = now(CLOCK_REALTIME) / SECOND;

	if (out != NULL)
		*out = t;
	return t;
}

int
gettimeofday(struct timeval *restrict out, void *restrict zone)
{
	int64_t t = now(CLOCK_REALTIME);

	(void) zone;
	*out = (struct timeval){ t / SECOND, t % SECOND / US };
	return 0;
}

/* ---- waits */

/* The next real wait, if `left` is still to pass. */
static struct timespec
slice_of(int64_t left)
{
	int64_t ns = left <= 0 ? 0 : left / (clocks != NULL ? clocks->speed : 1) + 1;

	return timespec_of(ns < SLICE ? ns : SLICE);
}

static int64_t
left_until(int64_t end)
{
	return end - now(CLOCK_MONOTONIC);
}

int
ppoll(struct pollfd *fds, nfds_t n, const struct timespec *timeout, const sigset_t *mask)
{
	int64_t end = timeout != NULL ? now(CLOCK_MONOTONIC) + ns_of(timeout) : 0;
	int ready;

	REAL(ppoll);
	if (timeout == NULL)
		return real(fds, n, NULL, mask);
	do {
		struct timespec slice = slice_of(left_until(end));

		ready = real(fds, n, &slice, mask);
	} while (ready == 0 && left_until(end) > 0);
	return ready;
}

int
poll(struct pollfd *fds, nfds_t n, int ms)
{
	struct timespec timeout = timespec_of(ms * MS);

	return ppoll(fds, n, ms < 0 ? NULL : &timeout, NULL);
}

/* A build with _FORTIFY_SOURCE calls these two names instead. */
int fortified_poll(struct pollfd *fds, nfds_t n, int ms, size_t size) __asm__("__poll_chk");
int fortified_ppoll(struct pollfd *fds, nfds_t n, const struct timespec *timeout, const sigset_t *mask,
					size_t size) __asm__("__ppoll_chk");

int
fortified_poll(struct pollfd *fds, nfds_t n, int ms, size_t size)
{
	(void) size;
	return poll(fds, n, ms);
}

int
fortified_ppoll(struct pollfd *fds, nfds_t n, const struct timespec *timeout, const sigset_t *mask,
				size_t size)
{
	(void) size;
	return ppoll(fds, n, timeout, mask);
}

int
nanosleep(const struct timespec *duration, struct timespec *rest)
{
	int64_t end = now(CLOCK_MONOTONIC) + ns_of(duration), left;

	if (ppoll(NULL, 0, duration, NULL) == 0)
		return 0;
	left = left_until(end);
	if (rest != NULL)
		*rest = timespec_of(left > 0 ? left : 0);
	return -1;
}

int
epoll_wait(int fd, struct epoll_event *events, int most, int ms)
{
	int64_t end = now(CLOCK_MONOTONIC) + ms * MS;
	int ready;

	REAL(epoll_wait);
	if (ms <= 0)
		return real(fd, events, most, ms);
	do {
		struct timespec slice = slice_of(left_until(end));

		ready = real(fd, events, most, (int) ((slice.tv_nsec + MS - 1) / MS));
	} while (ready == 0 && left_until(end) > 0);
	return ready;
}

/* The wait that SO_RCVTIMEO limits is done by ppoll(). */
ssize_t
recv(int fd, void *out, size_t len, int flags)
{
	struct timeval limit = { 0 };
	socklen_t size = sizeof limit;

	REAL(recv);
	if ((flags & MSG_DONTWAIT) == 0 && getsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, &size) == 0 &&
		timerisset(&limit) && (fcntl(fd, F_GETFL) & O_NONBLOCK) == 0) {
		struct timespec timeout = { limit.tv_sec, limit.tv_usec * US };
		int ready = ppoll(&(struct pollfd){ .fd = fd, .events = POLLIN }, 1, &timeout, NULL);

		if (ready == 0)
			errno = EAGAIN;
		if (ready <= 0)
			return -1;
	}
	return real(fd, out, len, flags);
}

/* ---- waits that may end early, because kvd looks at its clock after them */

int
timerfd_settime(int fd, int flags, const struct itimerspec *when, struct itimerspec *old)
{
	struct itimerspec sooner = *when;

	REAL(timerfd_settime);
	if (flags == 0 && ns_of(&when->it_interval) == 0)
		sooner.it_value = slice_of(ns_of(&when->it_value));
	return real(fd, flags, &sooner, old);
}

/* The condition's clock is taken to be the one that is nearer to the deadline. */
int
pthread_cond_timedwait(pthread_cond_t *restrict condition, pthread_mutex_t *restrict mutex,
					   const struct timespec *restrict deadline)
{
	int64_t end = ns_of(deadline), wall = now(CLOCK_REALTIME), mono = now(CLOCK_MONOTONIC);
	clockid_t clock = llabs(end - wall) < llabs(end - mono) ? CLOCK_REALTIME : CLOCK_MONOTONIC;
	struct timespec slice = slice_of(end - now(clock)), until = timespec_of(real_now(clock) + ns_of(&slice));
	int error;

	REAL(pthread_cond_timedwait);
	error = real(condition, mutex, &until);
	return error == ETIMEDOUT && now(clock) < end ? 0 : error;
}

long
syscall(long number, ...)
{
	void *a[SYSCALL_ARGUMENTS];
	struct timespec slice;
	va_list arguments;

	REAL(syscall);
	va_start(arguments, number);
	for (int i = 0; i < SYSCALL_ARGUMENTS; i++)
		a[i] = va_arg(arguments, void *);
	va_end(arguments);
	if (number == SYS_futex && (int) (intptr_t) a[1] == FUTEX_WAIT && a[3] != NULL) {
		slice = slice_of(ns_of(a[3]));
		a[3] = &slice;
	}
	return real(number, a[0], a[1], a[2], a[3], a[4], a[5]);
}
