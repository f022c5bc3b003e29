/*
 * metadata.h - the metadata about table files: whether its memory is full, and saving when their entries expire.
 *
 * The list of tables lives in shared memory of a fixed size, metadata_size, so writes are refused before that is used
 * up. Each table also has a summary of when its entries expire, which tells when compacting it would free space. These
 * summaries are saved in a file, so that a start need not read the tables.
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
