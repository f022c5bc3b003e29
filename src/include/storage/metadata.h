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

/* Returns true if the list of tables has filled metadata_size, which is one reason for kvstore_no_space(). */
bool kvstore_metadata_is_full(void);
/*
 * Load and save the summaries of when each table's entries expire. The compaction worker loads them before its first
 * step, and saves them after each step.
 */
void kvstore_load_deadlines(void);
void kvstore_save_deadlines(void);

#endif
