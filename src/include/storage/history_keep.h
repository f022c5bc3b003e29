/*
 * history_keep.h - positions that history keeps for a while, beyond its limits (rule H8).
 *
 * *History* is the old log and old versions that a node keeps, up to an age and a size. Keys that were deleted by
 * mistake, as by FLUSHALL, can be restored from it. Later writes, also those of the restore, must not push that state
 * out first. So its log position is pinned.
 *
 * Each pin is a system key with a TTL, so all nodes know it, also after a restart. A release without this feature
 * ignores these keys. Pinned history still ends with a client's COMPACT, a requested compaction, too many range
 * deletions, or a nearly full disk.
 */
#ifndef STORAGE_HISTORY_KEEP_H
#define STORAGE_HISTORY_KEEP_H

#include "storage/kvstore.h"

/*
 * Keeps the state at the position `at` readable for this user for a few minutes from now. REQUIRES an open read. This
 * function and the next two run on the leader, do not wait for their commit, and fail as wal_insert() does.
 */
KV_CHECK Status history_keep(Snapshot *now, Lsn at, Slice user);
/* Ends this user's history_keep() of the position. What other users keep stays. */
KV_CHECK Status history_let_go(Lsn at, Slice user);
/* Call this before `bytes` of data are deleted. If that is much, the present state is kept for history_retention. */
KV_CHECK Status history_keep_deleted(uint64_t bytes);

#endif
