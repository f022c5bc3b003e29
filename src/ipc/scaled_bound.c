/*
 * scaled_bound.c - reads KVD_TEST_BOUNDS_SHIFT in the postmaster.
 *
 * The code that handles an exceeded internal limit would normally run only with more data than a test can afford. With
 * the value N, this variable halves such limits N times (ipc/scaled_bound.h). It is read before the fork, so all
 * processes have the same limits.
 */
#include "ipc/scaled_bound.h"

#include <stdlib.h>

#define SHIFT_MAX 63

unsigned scaled_bound_shift;

void
scaled_bounds_from_environment(void)
{
	const char *text = getenv("KVD_TEST_BOUNDS_SHIFT");
	unsigned long shift = text != NULL ? strtoul(text, NULL, 10) : 0;

	scaled_bound_shift = shift < SHIFT_MAX ? (unsigned) shift : SHIFT_MAX;
}
