/*
 * wal_defer.h - a single node that answers a write before it syncs the log, as Redis does with appendfsync everysec.
 *
 * kvd-redis-server asks for this, because users of Redis do not expect a write to wait for the disk. A *deferred* flush
 * only writes to the page cache. wal_durable() then means that the kernel has the bytes, so they outlast any process.
 * wal_synced() is what the disk has. The WAL writer process syncs in the background. Answers stop while a sync has been
 * outstanding for a second, so a power cut loses at most a second of writes (rule L12).
 */
#ifndef STORAGE_WAL_DEFER_H
#define STORAGE_WAL_DEFER_H

#include "storage/wal.h"

/*
 * From now on, flushes are deferred while *is_wanted is true. Anybody may change that word at any time, and calls
 * wal_defer_settle() after clearing it. For a node that has no peers; the postmaster, before any fork.
 */
void wal_defer_follow(const _Atomic bool *is_wanted);
bool wal_defers(void);
/* Would a flush that begins now return without waiting for the disk? A hint. */
bool wal_defer_has_time(void);

/* The end of the log that a power cut cannot take. Without deferred flushes it is wal_durable(). */
Lsn wal_synced(void);
/*
 * Returns when the disk has the log below `end`, which is at most wal_durable(). A failure stops the node. REQUIRES
 * that the caller has neither WAL_SEGMENT nor a later lock.
 */
void wal_sync_below(Lsn end);
/* The same without waiting: the WAL writer does it. */
void wal_request_sync(Lsn end);
/* Syncs all that was deferred, and also a flush that is under way and has still seen the word as true. */
void wal_defer_settle(void);
/* WAL writer: how long it may sleep before the next sync is due, and at most most_ms. */
uint32_t wal_defer_nap(uint32_t most_ms);

#endif
