/*
 * tidy_deleted.h - finds the ranges of the tables that are mostly deleted, for tidy.c. The compaction worker.
 */
#ifndef STORAGE_TIDY_DELETED_H
#define STORAGE_TIDY_DELETED_H

#include "storage/lsm.h"
#include "storage/wal.h"

/*
 * The next table whose range is to be compacted; NULL: there is none now. No snapshot from `oldest` on sees what the
 * deletions hide. The compaction can begin once the tables have all below *at.
 */
KV_CHECK Status tidy_find_deleted(Lsn oldest, const Table **out, Lsn *at);

#endif
