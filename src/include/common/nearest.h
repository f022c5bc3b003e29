/*
 * nearest.h - what a mistyped name was meant to be. Pure.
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
