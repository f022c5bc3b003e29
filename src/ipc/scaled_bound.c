/*
 * scaled_bound.c - reads KVD_TEST_BOUNDS_SHIFT in the postmaster.
 *
 * Tests use this variable to shrink internal limits, so that little data exceeds them (ipc/scaled_bound.h).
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
