/*
 * block_reuse.c - a stack of free blocks for each power of two. Pure.
 *
 * Requests allocate and free many small buffers. malloc() links its free blocks through their own bytes, which have
 * left the CPU's cache after a sleep. Here the addresses are in one array, so taking a block does not read it
 * (common/block_reuse.h).
 */
#include "common/block_reuse.h"

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

#include "common/process_local.h"

#define SIZES                                                                                                \
	8 /* The number of block sizes, which are the powers of two from BLOCK_REUSE_MIN to BLOCK_REUSE_MAX. */
#define BLOCKS_OF_SIZE 24
#define BYTES_OF_SIZE 24576

static CLIENT_STATE struct {
	bool started;
	size_t taken;
	const LargeBlocks *large;
	uint8_t count[SIZES];
	void *block[SIZES][BLOCKS_OF_SIZE];
} kept;

void
block_reuse_start(void)
{
	kept.started = true;
}

void
block_reuse_set_large(const LargeBlocks *functions)
{
	kept.large = functions;
}

/* Returns the index of the first stack whose blocks have at least `size` bytes. */
static int
stack_for(size_t size)
{
	return size <= BLOCK_REUSE_MIN ? 0 : 64 - __builtin_clzll((size - 1) / BLOCK_REUSE_MIN);
}

void
block_reuse_count(size_t size)
{
	if (kept.started)
		kept.taken += size;
}

size_t
block_reuse_taken(void)
{
	size_t taken = kept.taken;

	kept.taken = 0;
	return taken;
}

void *
block_reuse_resize(void *block, size_t size, size_t new_size)
{
	block_reuse_count(new_size);
	if (new_size >= LARGE_BLOCK_MIN && kept.large != NULL)
		return kept.large->resize(block, size, new_size);
	return realloc(block, new_size);
}

void *
block_reuse_take(size_t *size)
{
	int s;

	if (!kept.started || *size > BLOCK_REUSE_MAX)
		return block_reuse_resize(NULL, 0, *size);
	s = stack_for(*size);
	*size = BLOCK_REUSE_MIN << s;
	return kept.count[s] > 0 ? kept.block[s][--kept.count[s]] : malloc(*size);
}

void
block_reuse_free(void *block, size_t size)
{
	int s = stack_for(size);

	if (kept.started && s < SIZES && size == BLOCK_REUSE_MIN << s && kept.count[s] < BLOCKS_OF_SIZE &&
		(kept.count[s] + 1U) * size <= BYTES_OF_SIZE) {
		kept.block[s][kept.count[s]++] = block;
		return;
	}
	/* Small blocks count, too, because a large arena consists of them. */
	block_reuse_count(size);
	if (size >= LARGE_BLOCK_MIN && kept.large != NULL)
		kept.large->free(block, size);
	else
		free(block);
}
