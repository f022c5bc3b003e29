/*
 * growing.h - the parts of shared memory that fill from one end, and of which a small node never touches the rest.
 *
 * Making all shared memory resident at the start would waste it, but a page fault at first use would delay a client. So
 * the storage engine reports how far each part is used, and postmaster/pages.c faults in (*takes*) pages ahead of that.
 */
#ifndef STORAGE_GROWING_H
#define STORAGE_GROWING_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/bytes.h"

/* The number of areas: the log's ring, the list of tables, the memtables, the block cache's index and its blocks. */
#define GROWING_PARTS 5

/*
 * An area of shared memory that fills gradually. Use began at the offset `first`, and wraps around to 0 at the end.
 * `used` is an estimate, and may fall.
 */
typedef struct Growing {
	Slice memory;
	size_t first, used;
	/* The bytes beyond `used` whose pages are made resident. The value 0 stands for as many as `used`. */
	size_t ahead;
} Growing;

/*
 * Describes the growing areas, in the order of their addresses. The postmaster, which has just created them, passes
 * false for `attached`, and then their use is not measured.
 */
void growing_parts(bool attached, Growing out[GROWING_PARTS]);

struct Version;
/* Returns the bytes of the tables, and of the values that they refer to. */
uint64_t growing_file_bytes(const struct Version *v);
/*
 * The default block cache grows with the files. Call the first function when the cache starts, and the second one for
 * each new Version, under the lock SUPERVERSION.
 */
void growing_cache_init(void);
void growing_cache_follow(const struct Version *v);

#endif
