/*
 * parts_internal.h - what the engine's other files use of the parts of collections.
 *
 * The elements of a large collection are separate entries, its *parts*, in a parallel parts keyspace
 * (storage/part_keys.h). A store without any parts can skip the work for that keyspace. part_keys_open() notes whether
 * the table files have some, and applying the log notes later ones.
 */
#ifndef STORAGE_PARTS_PARTS_INTERNAL_H
#define STORAGE_PARTS_PARTS_INTERNAL_H

#include "storage/part_keys.h"

/* ---- part_keys.c: at the start, before the log is replayed */
void part_keys_open(void);

#endif
