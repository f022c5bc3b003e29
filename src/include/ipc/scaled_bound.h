/*
 * scaled_bound.h - bounds that a test can lower, so that little data goes beyond them (doc/dev/bounds.md).
 *
 * The code for exceeding a large internal limit would otherwise run only with more data than a test can afford.
 *
 * KVD_TEST_BOUNDS_SHIFT=N halves each of them N times.
 */
#ifndef IPC_SCALED_BOUND_H
#define IPC_SCALED_BOUND_H

#include <stdint.h>

/* The number of times that scaled_bound() halves a bound. The postmaster sets it before it forks. */
extern unsigned scaled_bound_shift;
void scaled_bounds_from_environment(void);

/* Returns the bound, lowered as a test has asked. The result is rounded up, so no bound becomes 0. */
static inline uint64_t
scaled_bound(uint64_t bound)
{
	return ((bound - 1) >> scaled_bound_shift) + 1;
}

#endif
