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
	/* As realloc(), for a new_size of at least LARGE_BLOCK_MIN. `block` has `size` bytes, or is NULL. */
	void *(*resize)(void *block, size_t size, size_t new_size);
	void (*free)(void *block, size_t size);
} LargeBlocks;

/* From now on these functions serve the large blocks. REQUIRES that the process has no threads. */
void block_reuse_set_large(const LargeBlocks *functions);

/* From now on blocks are kept. REQUIRES that the process has no threads. */
void block_reuse_start(void);
/* A block of at least *size bytes; *size becomes its real size. NULL: out of memory. */
void *block_reuse_take(size_t *size);
/* As realloc(), for a new_size above BLOCK_REUSE_MAX. `block` has `size` bytes, or is NULL. */
void *block_reuse_resize(void *block, size_t size, size_t new_size);
/* Free a block of `size` bytes. It may be NULL if size is 0. */
void block_reuse_free(void *block, size_t size);

/* The process has had so many bytes from malloc() in another way. */
void block_reuse_count(size_t size);
/*
 * The bytes of those, of blocks above BLOCK_REUSE_MAX that were taken, and of all blocks that went back to free(),
 * since the last call. 0 before block_reuse_start().
 */
size_t block_reuse_taken(void);

#endif
