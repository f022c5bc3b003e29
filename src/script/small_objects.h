/*
 * small_objects.h - an allocator for the small objects of a Lua interpreter, such as short strings and tables.
 *
 * A script makes many of them. They are cut from one region, with a free list for each size, and need no headers
 * because Lua tells the size when it frees one. So they lie close together, and a short script touches few pages of
 * memory. The caller allocates elsewhere what is too large or no longer fits. Zero-initialise SmallObjects.
 */
#ifndef SCRIPT_SMALL_OBJECTS_H
#define SCRIPT_SMALL_OBJECTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define SMALL_STEP ((size_t) 16)
#define SMALL_MAX (32 * SMALL_STEP)
/* Enough for the scripts of a job queue and their garbage. Pages that are never used take no memory. */
#define SMALL_REGION ((size_t) 1 << 20)

typedef struct SmallCell SmallCell;

typedef struct SmallObjects {
	uint8_t *region;
	size_t used;
	/* A free list for each size of cell. */
	SmallCell *free[SMALL_MAX / SMALL_STEP];
} SmallObjects;

/* Allocates an object. Returns NULL if it is too large, or if the region is full. REQUIRES size > 0. */
void *small_take(SmallObjects *s, size_t size);
/* Frees an object. `size` has to be the one that was given to small_take(). */
void small_give_back(SmallObjects *s, void *object, size_t size);
void small_free_all(SmallObjects *s);

static inline bool
small_owns(const SmallObjects *s, const void *object)
{
	return (uintptr_t) object - (uintptr_t) s->region < s->used;
}

#endif
