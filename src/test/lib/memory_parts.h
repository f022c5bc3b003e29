/*
 * memory_parts.h - a collection whose parts are in memory, for unit tests and fuzzers. It counts what is done.
 */
#ifndef TEST_LIB_MEMORY_PARTS_H
#define TEST_LIB_MEMORY_PARTS_H

#include "common/key_table.h"
#include "types/collection.h"

/* It must not be copied or moved after memory_parts_init(). */
typedef struct MemoryParts {
	Parts parts; /* comes first */
	Collection collection;
	Prng random;
	KeyTable stored;
	uint64_t reads, writes, deletes, bytes_written; /* a test may reset them */
	uint64_t live;                                  /* parts that are there */
	uint64_t fail_after;                            /* not 0: the call with this number fails with IO_ERROR */
} MemoryParts;

/* Returns m->collection: a new, empty one. */
Collection *memory_parts_init(MemoryParts *m, CollectionType type, uint64_t seed);
/* What happens between two commands: the head is encoded and loaded again, and the command's memory is freed. */
void memory_parts_next_command(MemoryParts *m);
/* Does the sweeper's work: deletes trash parts and the elements that they name. */
void memory_parts_sweep(MemoryParts *m);
/* An edit is a page (0 or an absent one: the body), an offset, and the bits to flip there; 0 cuts the page there. */
void memory_parts_damage(MemoryParts *m, const uint8_t edit[3]);
void memory_parts_free(MemoryParts *m);

#endif
