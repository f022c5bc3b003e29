/*
 * tidy_shrunk.h - measures how much of a table was replaced by short values, for tidy_deleted.c. The compaction worker.
 */
#ifndef STORAGE_TIDY_SHRUNK_H
#define STORAGE_TIDY_SHRUNK_H

#include "storage/lsm.h"
#include "storage/wal.h"

/* Returns true if the table's values are large enough to be worth a sample. It reads nothing. */
bool tidy_may_shrink(const Table *t);
/*
 * Sets *worth if the log below `at` has deleted so many of the table's bytes, or has replaced them by much shorter
 * values, that compacting the table's range pays. It reads a sample of the table, past the block cache.
 */
KV_CHECK Status tidy_has_shrunk(const Table *t, Lsn at, bool *worth);

#endif
