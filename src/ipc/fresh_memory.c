/*
 * fresh_memory.c - zeroes a part of shared memory, unless the mapping is new (ipc/fresh_memory.h).
 *
 * A new mapping has only zeros, and writing to it would allocate its pages needlessly. The postmaster runs this.
 */
#include "ipc/fresh_memory.h"

#include <string.h>

static bool has_only_zeros;

void
fresh_memory_set(bool is_fresh)
{
	has_only_zeros = is_fresh;
}

void *
fresh_memory_clear(void *mem, size_t bytes)
{
	return has_only_zeros ? mem : memset(mem, 0, bytes);
}
