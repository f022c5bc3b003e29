/*
 * small_objects.c - cells of a few sizes in one region, for Lua's short strings and tables. Pure.
 *
 * The cells lie close together and have no headers, so a short script touches few pages of memory. Each size has a free
 * list, and new cells come from the region's unused end. If an object does not fit, the caller has to allocate it
 * elsewhere (small_objects.h).
 */
#include "small_objects.h"
#include "common/kv_assert.h"

#include <stdlib.h>

struct SmallCell {
	SmallCell *next;
};

static size_t
list_for(size_t size)
{
	return (size - 1) / SMALL_STEP;
}

void *
small_take(SmallObjects *s, size_t size)
{
	size_t list = list_for(size), bytes = (list + 1) * SMALL_STEP;
	SmallCell *cell;

	KV_DEBUG_ASSERT(size > 0);
	if (size > SMALL_MAX)
		return NULL;
	cell = s->free[list];
	if (cell != NULL) {
		s->free[list] = cell->next;
		__builtin_prefetch(cell->next);
		return cell;
	}
	if (s->region == NULL)
		s->region = malloc(SMALL_REGION);
	if (s->region == NULL || bytes > SMALL_REGION - s->used)
		return NULL;
	s->used += bytes;
	return s->region + s->used - bytes;
}

void
small_give_back(SmallObjects *s, void *object, size_t size)
{
	SmallCell *cell = object;

	cell->next = s->free[list_for(size)];
	s->free[list_for(size)] = cell;
}

void
small_free_all(SmallObjects *s)
{
	free(s->region);
	*s = (SmallObjects){ 0 };
}
