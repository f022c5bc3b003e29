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
	const char *name; /* NULL: none is near */
	size_t changes;
} Nearest;
/* Begin with {0}, show it every name. */
void nearest_consider(Nearest *n, const char *typed, const char *name);

#endif
