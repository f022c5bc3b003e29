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

/* This empty file marks such a directory. */
#define LINKED_COPY_FILE "kvd.linked"

/*
 * Reads all that the tables have for the system, and for the keys with this prefix in any database. So damage shows
 * before the live server is changed. REQUIRES kvstore_open(), and no compaction worker. CORRUPT.
 */
KV_CHECK Status linked_copy_verify(Slice prefix);

/* ---- the compaction worker */

/* Looks for the marker. */
void linked_copy_open(void);
bool linked_copy_is_open(void);
/* A merge would copy linked files. It is worth that only if a long log has piled up tables in level 0. */
bool linked_copy_may_merge(void);

#endif
