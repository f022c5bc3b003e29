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

/* The log's ring, the list of tables, the memtables, the cache's index and its blocks. */
#define GROWING_PARTS 5

/* Use began at the offset `first`, and goes on at 0 when it reaches the end. `used` is an estimate, and may fall. */
typedef struct Growing {
	Slice memory;
	size_t first, used;
	size_t ahead; /* pages are taken so far beyond `used`; 0: as far again as it is used */
} Growing;

/* In the order of their addresses. Without `attached` (the postmaster, which has just made them) nothing is used. */
void growing_parts(bool attached, Growing out[GROWING_PARTS]);

struct Version;
/* Of tables, and of the values that they refer to. */
uint64_t growing_file_bytes(const struct Version *v);
/* The default block cache grows with the files: at its start, and under SUPERVERSION for each new Version. */
void growing_cache_init(void);
void growing_cache_follow(const struct Version *v);

#endif
