/*
 * fresh_memory.h - zeroes a part of shared memory, unless the mapping is new.
 *
 * A new mapping has only zeros, and writing them again would make the kernel allocate pages that a small server never
 * uses. After a crash the old mapping is reused, and does have to be cleared.
 */
#ifndef IPC_FRESH_MEMORY_H
#define IPC_FRESH_MEMORY_H

#include <stdbool.h>
#include <stddef.h>

/*
 * Says whether shared memory is a new mapping, which has only zeros. The postmaster passes true while it initializes
 * such a mapping. After a crash it reuses the old one.
 */
void fresh_memory_set(bool is_fresh);
/*
 * Zeroes the memory unless the mapping is new, and returns `mem`. Use it for a large table that a small server hardly
 * uses, before anything is written to the table.
 */
void *fresh_memory_clear(void *mem, size_t bytes);

#endif
