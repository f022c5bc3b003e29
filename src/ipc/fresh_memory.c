/* fresh_memory.c - see fresh_memory.h. The postmaster. */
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
