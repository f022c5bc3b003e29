/*
 * block_reuse.h - keeps small blocks of memory that were freed, for the next buffer or arena of the process.
 *
 * Requests allocate and free many small buffers. malloc() links its free blocks through their own first bytes. After a
 * server process has slept, those have left the CPU's cache, so each allocation costs a cache miss. Here the addresses
 * are in one array, and taking a block does not read it. All blocks come from malloc(), so free() and realloc() work
 * on them, too.
 */
#ifndef COMMON_BLOCK_REUSE_H
#define COMMON_BLOCK_REUSE_H

#include <stddef.h>

#define BLOCK_REUSE_MIN ((size_t) 64)
#define BLOCK_REUSE_MAX ((size_t) 8192)

/* From now on blocks are kept. REQUIRES that the process has no threads. */
void block_reuse_start(void);
/* A block of at least *size bytes; *size becomes its real size. NULL: out of memory. */
void *block_reuse_take(size_t *size);
/* Free a block of malloc() that has at least `size` bytes. It may be NULL if size is 0. */
void block_reuse_free(void *block, size_t size);

/* The process has had so many bytes from malloc() in another way. */
void block_reuse_count(size_t size);
/*
 * The bytes of those, of blocks above BLOCK_REUSE_MAX that were taken, and of all blocks that went back to free(),
 * since the last call. 0 before block_reuse_start().
 */
size_t block_reuse_taken(void);

#endif
