/*
 * metadata.h - what a node knows about its tables: whether there is room for more, and what it keeps for a start.
 */
#ifndef STORAGE_METADATA_H
#define STORAGE_METADATA_H

#include <stdbool.h>

/* Is metadata_size the reason for kvstore_no_space()? */
bool kvstore_metadata_is_full(void);
/* Compaction worker, before its first step and after each: loads or saves when the entries of each table expire. */
void kvstore_load_deadlines(void);
void kvstore_save_deadlines(void);

#endif
