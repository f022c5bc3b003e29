/*
 * time_counts.h - a small histogram of durations in shared memory, for things of which there are many kinds.
 *
 * Monitoring wants the distribution of times, for example of the round trips to each other node. With few fixed
 * buckets, one histogram for each takes little memory, and an addition is two atomic increments without a lock.
 */
#ifndef IPC_TIME_COUNTS_H
#define IPC_TIME_COUNTS_H

#include <stdatomic.h>
#include <stdint.h>

#define TIME_BOUNDS 12

/* A histogram of durations. Any process may add to it and read it. The sum and the usual buckets share a cache line. */
typedef struct TimeCounts {
	_Atomic uint64_t sum_ns;
	/* The number of durations in each bucket. The last bucket counts those above all bounds. */
	_Atomic uint64_t bucket[TIME_BOUNDS + 1];
} TimeCounts;

/* Returns the upper bound of a bucket. */
static inline uint32_t
time_bound_ms(int bucket)
{
	static const uint32_t bounds[TIME_BOUNDS] = { 1, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10000 };

	return bounds[bucket];
}

static inline void
time_counts_add(TimeCounts *t, uint64_t ns)
{
	int i = 0;

	while (i < TIME_BOUNDS && ns > time_bound_ms(i) * UINT64_C(1000000))
		i++;
	atomic_fetch_add_explicit(&t->bucket[i], 1, memory_order_relaxed);
	atomic_fetch_add_explicit(&t->sum_ns, ns, memory_order_relaxed);
}

#endif
