/*
 * seed.h - the seed of a unit test's random choices.
 *
 * Without KVD_SEED it is always the same, so a change that breaks nothing stays green. `make unit-soak` tries others.
 */
#ifndef SEED_H
#define SEED_H

#include <inttypes.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

/* Does KVD_SEED name one? A test that usually goes through several seeds then runs that one alone. */
static inline bool
seed_is_given(void)
{
	return getenv("KVD_SEED") != NULL;
}

/* That of KVD_SEED, else `usual`. It is printed, so that a failure can be repeated. */
static inline uint64_t
seed_or(uint64_t usual)
{
	const char *given = getenv("KVD_SEED");
	uint64_t seed = given != NULL ? strtoull(given, NULL, 10) : usual;

	printf("seed %" PRIu64 " (repeat with KVD_SEED)\n", seed);
	return seed;
}

#endif
