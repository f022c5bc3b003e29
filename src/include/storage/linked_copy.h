/*
 * linked_copy.h - the temporary data directory of kvctl restore, whose files are links into a folder of backups.
 *
 * Restoring a few keys must not copy a terabyte. The files outside their range cannot be left out, because a
 * transaction in the log may have checked any key before it wrote one of these. So all files are linked, and only those
 * blocks are read that the replay or the wanted keys need. Each block has a checksum of its own.
 */
#ifndef STORAGE_LINKED_COPY_H
#define STORAGE_LINKED_COPY_H

#include "common/bytes.h"

/* This empty file marks a data directory whose files are links into a backup. */
#define LINKED_COPY_FILE "kvd.linked"

/*
 * Reads all system keys from the tables, and all keys with this prefix in any database, so that damage shows before the
 * live server is changed. Returns CORRUPT if there is damage. REQUIRES kvstore_open(), and that no compaction worker
 * runs.
 */
KV_CHECK Status linked_copy_verify(Slice prefix);

/* ---- the compaction worker */

/* Checks whether the data directory has LINKED_COPY_FILE. linked_copy_is_open() returns the result. */
void linked_copy_open(void);
bool linked_copy_is_open(void);
/* Returns true if a long log has piled up tables in level 0. Only then is a merge worth copying the linked files. */
bool linked_copy_may_merge(void);

#endif
