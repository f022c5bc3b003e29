/*
 * body_index.h - finds and replaces the elements of an inline hash, set or sorted set. Pure.
 *
 * A *packed* collection has up to a thousand elements in its body, so a linear search for each element of a command
 * would take quadratic time. The index has the offset of each element, and one byte of its member's hash. It is made
 * when a command has searched a few times, and lives as long as the open collection.
 */
#ifndef TYPES_BODY_INDEX_H
#define TYPES_BODY_INDEX_H

#include "types/collection.h"

/* The n elements from `first` on, which lie in the bytes [from, to) of the body. */
typedef struct BodySpan {
	uint64_t first, n;
	size_t from, to;
} BodySpan;

/* Call this before a search. Returns false if that has to be linear, which is also what reports a damaged body. */
bool body_is_indexed(Collection *c);

/* Returns the offset of an element, or the body's size for c->count. REQUIRES body_is_indexed(). */
size_t body_offset(const Collection *c, uint64_t position);
/* Returns the position of a member, or c->count if it is absent. REQUIRES body_is_indexed(). */
uint64_t body_position_of(const Collection *c, Slice member);

/* Removes a span from the body, and lowers c->count. */
void body_remove(Collection *c, BodySpan span);
/* Replaces a span by `bytes` for one element with this member, which the caller then writes at span.from. */
KV_CHECK Status body_make_room(Collection *c, BodySpan span, Slice member, size_t bytes);

/* Has to be called when the body changes in any other way. */
static inline void
body_index_forget(Collection *c)
{
	c->index.is_made = false;
	c->index.searches = 0;
}

#endif
