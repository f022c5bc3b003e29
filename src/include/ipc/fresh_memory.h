/*
 * fresh_memory.h - clears a part of shared memory without taking its pages, if that is new and so has only zeros.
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
