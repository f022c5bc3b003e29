/*
 * resp_time.c - the clock of TIME and INFO, which rises with each call on this node (resp_time.h).
 *
 * Programs use that time as a unique name and as an order. So the last time that was given out is kept in shared
 * memory, where any backend writes it. A time can repeat if the clock is set back by a second or more.
 */
#include "resp_time.h"

#include <stdatomic.h>

#include "ipc/logclock.h"

#define CACHE_LINE 64
/* A clock that is at least this far behind the last answer has been corrected, and is followed again. */
#define AHEAD_US_MAX UINT64_C(1000000)

static _Atomic uint64_t *last_us;

size_t
resp_time_shmem_size(void)
{
	return CACHE_LINE;
}

void
resp_time_shmem_init(void *mem)
{
	last_us = mem;
	atomic_init(last_us, 0);
}

uint64_t
resp_time_us(void)
{
	uint64_t last = atomic_load(last_us), now;

	do {
		now = logclock_cluster_us();
		if (now <= last && last - now < AHEAD_US_MAX)
			now = last + 1;
	} while (!atomic_compare_exchange_weak(last_us, &last, now));
	return now;
}
