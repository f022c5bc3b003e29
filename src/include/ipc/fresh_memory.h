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

/* The postmaster says true while it makes the parts of a new mapping. After a crash it uses the old one again. */
void fresh_memory_set(bool is_fresh);
/* For a large table that a small server hardly uses, before anything is written to it. Returns mem. */
void *fresh_memory_clear(void *mem, size_t bytes);

#endif
