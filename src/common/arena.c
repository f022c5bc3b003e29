/*
 * arena.c - a list of blocks, filled from the newest.
 *
 * Runs anywhere; an arena belongs to one thread of one process. Invariants: the newest block is the
 * one being filled; used <= size; a request larger than what a block holds gets a block of its own.
 */
#include "common/arena.h"

#include <stdint.h>

#include "common/block_reuse.h"
#include "common/integer.h"

#define ALIGNMENT 8
/* Most arenas serve one short request. malloc() keeps blocks below 1 kB at hand, and has to search for larger ones. */
#define FIRST_BLOCK_SIZE 992
/* An arena that has grown takes large blocks, because only those can lie in temporary files (common/block_reuse.h). */
#define GROWN_BYTES (LARGE_BLOCK_MIN / 2)
#define GROWN_BLOCK_MAX ((size_t) 4 << 20)

struct ArenaBlock {
	ArenaBlock *next; /* older */
	size_t size;      /* of data */
	size_t used;
	size_t total; /* the sizes of this block and of the older ones */
	_Alignas(ALIGNMENT) uint8_t data[];
};

static size_t
block_size(const Arena *a)
{
	if (a->blocks != NULL && a->blocks->total >= GROWN_BYTES)
		return min_u64(max_u64(a->blocks->total / 2, LARGE_BLOCK_MIN), GROWN_BLOCK_MAX);
	if (a->block_size != 0)
		return a->block_size;
	return a->blocks == NULL ? FIRST_BLOCK_SIZE : ARENA_BLOCK_SIZE - sizeof(ArenaBlock);
}

static ArenaBlock *
block_add(Arena *a, size_t bytes)
{
	size_t size = sizeof(ArenaBlock) + (bytes > block_size(a) ? bytes : block_size(a));
	ArenaBlock *b = block_reuse_take(&size);

	if (b == NULL)
		return NULL;
	*b = (ArenaBlock){ .next = a->blocks, .size = size - sizeof *b };
	b->total = b->size + (b->next != NULL ? b->next->total : 0);
	a->blocks = b;
	return b;
}

void *
arena_alloc(Arena *a, size_t bytes)
{
	ArenaBlock *b = a->blocks;
	void *p;

	if (bytes > SIZE_MAX - sizeof *b - ALIGNMENT)
		return NULL;
	bytes = (bytes + ALIGNMENT - 1) & ~(size_t) (ALIGNMENT - 1);
	if (b == NULL || b->size - b->used < bytes)
		b = block_add(a, bytes);
	if (b == NULL)
		return NULL;
	p = b->data + b->used;
	b->used += bytes;
	return p;
}

void
arena_free(Arena *a)
{
	ArenaBlock *next;

	for (ArenaBlock *b = a->blocks; b != NULL; b = next) {
		next = b->next;
		block_reuse_free(b, sizeof *b + b->size);
	}
	a->blocks = NULL;
}
