/*
 * tidy_deleted.h - finds the ranges of the tables that have much deleted data, for tidy.c. The compaction worker.
 *
 * A deletion only writes a marker, and the space returns when its range is compacted. Normally only further writes
 * cause a compaction. Without this search, a node that is idle after many deletions would never get the space back. The
 * same is true after short values have replaced large ones.
 */
#ifndef STORAGE_TIDY_DELETED_H
#define STORAGE_TIDY_DELETED_H

#include "storage/lsm.h"
#include "storage/wal.h"

/* What a search looks for: many deleted keys, or large values that are deleted or have become short. */
typedef enum TidySearch { SEARCH_TOMBSTONES, SEARCH_SHRUNK, TIDY_SEARCHES } TidySearch;

/*
 * Sets *out to the next table whose range should be compacted for its deleted data, or to NULL if there is none now. No
 * snapshot from `oldest` on sees that data. The compaction can begin once the tables have all log below
 * *at. *more says that the search has only paused, and continues with the next call.
 */
KV_CHECK Status tidy_find_deleted(TidySearch kind, Lsn oldest, const Table **out, Lsn *at, bool *more);

#endif
