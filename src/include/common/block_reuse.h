/*
 * block_reuse.h - keeps small blocks of memory that were freed, for the next buffer or arena of the process.
 *
 * Requests allocate and free many small buffers. malloc() links its free blocks through their own first bytes. After a
 * server process has slept, those have left the CPU's cache, so each allocation costs a cache miss. Here the addresses
 * are in one array, and taking a block does not read it. A process may also name functions that place its large blocks.
 * So free() and realloc() must not be used on these blocks.
 */
#ifndef COMMON_BLOCK_REUSE_H
#define COMMON_BLOCK_REUSE_H

#include <stddef.h>

#define BLOCK_REUSE_MIN ((size_t) 64)
#define BLOCK_REUSE_MAX ((size_t) 8192)

#define LARGE_BLOCK_MIN ((size_t) 256 << 10)

typedef struct LargeBlocks {
	/* Works like realloc(), for a new_size of at least LARGE_BLOCK_MIN. `block` has `size` bytes, or is NULL. */
	void *(*resize)(void *block, size_t size, size_t new_size);
	void (*free)(void *block, size_t size);
} LargeBlocks;

/*
 * Makes these functions allocate and free all later blocks of at least LARGE_BLOCK_MIN bytes. REQUIRES that the process
 * has no threads.
 */
void block_reuse_set_large(const LargeBlocks *functions);

/*
 * Turns reuse on, so that small blocks that are freed are kept for later allocations. REQUIRES that the process has no
 * threads.
 */
void block_reuse_start(void);
/* Allocates a block of at least *size bytes, and sets *size to its real size. Returns NULL if there is no memory. */
void *block_reuse_take(size_t *size);
/* Works like realloc(), for a new_size above BLOCK_REUSE_MAX. `block` has `size` bytes, or is NULL. */
void *block_reuse_resize(void *block, size_t size, size_t new_size);
/* Frees a block of `size` bytes, or keeps it for reuse if it is small. `block` may be NULL if `size` is 0. */
void block_reuse_free(void *block, size_t size);

/* Adds `size` bytes, which the caller has allocated in another way, to the count of block_reuse_taken(). */
void block_reuse_count(size_t size);
/*
 * Returns and resets a count of bytes: those of blocks above BLOCK_REUSE_MAX that were allocated, of all blocks that
 * were really freed, and of block_reuse_count(). It returns 0 before block_reuse_start().
 */
size_t block_reuse_taken(void);

#endif
