/*
 * nearest.h - what a mistyped name was meant to be. Pure.
 *
 * It finds the name for the hint "did you mean ...?": the one that is at most two typing errors away, and nearest.
 * Commands and settings are in tables of different types, so the caller passes the names one by one.
 */
#ifndef COMMON_NEAREST_H
#define COMMON_NEAREST_H

#include <stddef.h>

typedef struct Nearest {
	/* The most similar name so far, or NULL if none was similar enough. */
	const char *name;
	size_t changes;
} Nearest;
/*
 * Stores `name` in *n if it is the most similar to `typed` so far. Zero *n first, and call this for every known name.
 */
void nearest_consider(Nearest *n, const char *typed, const char *name);

#endif
