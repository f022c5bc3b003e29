/*
 * history_keep.h - positions that history keeps for a while, beyond its limits (rule H8).
 *
 * Keys that were deleted by mistake, as by FLUSHALL, can be restored from history. Later writes, also those of the
 * restore, must not push that state out of history first. So its log position is pinned.
 *
 * Each such position is a system key with a TTL, so all nodes know it, also after a restart. Older releases ignore
 * these keys. COMPACT, a requested compaction, the limit of range deletions and a short disk still end history.
 */
#ifndef STORAGE_HISTORY_KEEP_H
#define STORAGE_HISTORY_KEEP_H

#include "storage/kvstore.h"

/*
 * On the leader. None of these waits for the log. They fail as wal_insert() does.
 *
 * Within a read: this user needs the state at this position for a few minutes from now on.
 */
KV_CHECK Status history_keep(Snapshot *now, Lsn at, Slice user);
/* This user needs it no longer. What other users keep stays. */
KV_CHECK Status history_let_go(Lsn at, Slice user);
/* So many bytes are about to be deleted. If that is much, the present state is kept for history_retention. */
KV_CHECK Status history_keep_deleted(uint64_t bytes);

#endif
