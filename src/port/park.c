/*
 * park.c - futex on Linux; elsewhere naps, which grow while nothing happens.
 *
 * Runs anywhere, also in signal handlers (unpark). The kernel compares the word and goes to sleep as one
 * step, so a change followed by unpark() is never missed. The futex is a shared one (no PRIVATE
 * flag): it is found by the page behind the address, hence works between processes.
 */
#define _GNU_SOURCE
#include "port/park.h"

#include <errno.h>
#include <time.h>

#ifdef __linux__
#include <sys/syscall.h>
#include <unistd.h>

/* These are part of the kernel's ABI (futex(2)). Not every C library comes with the kernel's headers. */
#define FUTEX_WAIT 0
#define FUTEX_WAKE 1

void
park(_Atomic uint32_t *word, uint32_t expected, uint64_t timeout_us)
{
	struct timespec t = { (time_t) (timeout_us / 1000000), (long) (timeout_us % 1000000) * 1000 };
	int saved_errno = errno;

	/* Every way to return (woken, changed, timed out, signal) is the same to the caller, who looks again. */
	syscall(SYS_futex, (uint32_t *) word, FUTEX_WAIT, expected, &t, NULL, 0);
	errno = saved_errno;
}

void
unpark(_Atomic uint32_t *word, int n)
{
	int saved_errno = errno;

	syscall(SYS_futex, (uint32_t *) word, FUTEX_WAKE, n, NULL, NULL, 0);
	errno = saved_errno;
}

#else

/* Without a futex a sleeper is late by at most one nap. Each nap in vain makes the next one a quarter longer. */
#define NAP_US_MIN 100
#define NAP_US_MAX 10000

static uint64_t nap_us = NAP_US_MIN;

void
park(_Atomic uint32_t *word, uint32_t expected, uint64_t timeout_us)
{
	int saved_errno = errno;

	while (timeout_us > 0 && atomic_load(word) == expected) {
		uint64_t us = timeout_us < nap_us ? timeout_us : nap_us;
		struct timespec t = { 0, (long) us * 1000 };

		if (nanosleep(&t, NULL) != 0)
			break;
		timeout_us -= us;
		nap_us = nap_us + nap_us / 4 < NAP_US_MAX ? nap_us + nap_us / 4 : NAP_US_MAX;
	}
	if (atomic_load(word) != expected)
		nap_us = NAP_US_MIN;
	errno = saved_errno;
}

void
unpark(_Atomic uint32_t *word, int n)
{
	(void) word;
	(void) n;
}

#endif
