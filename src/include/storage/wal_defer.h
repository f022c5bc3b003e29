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
 * Makes flushes leave out their sync while *is_wanted is true. Any process may change that flag at any time, and calls
 * wal_defer_settle() after clearing it. The postmaster calls this before it forks, on a node without peers.
 */
void wal_defer_follow(const _Atomic bool *is_wanted);
bool wal_defers(void);
/* Returns true if a flush that begins now would not wait for the disk. This is only a hint. */
bool wal_defer_has_time(void);

/* Returns the end of the log that survives a power cut. Without deferred syncs this is wal_durable(). */
Lsn wal_synced(void);
/*
 * Returns when the disk has the log below `end`, which is at most wal_durable(). A failure stops the node. REQUIRES
 * that the caller has neither WAL_SEGMENT nor a later lock.
 */
void wal_sync_below(Lsn end);
/* Asks the WAL writer to sync the log below `end`, and does not wait for that. */
void wal_request_sync(Lsn end);
/*
 * Syncs all log whose sync was deferred. That includes a flush under way that still saw the flag of wal_defer_follow()
 * as true.
 */
void wal_defer_settle(void);
/* Returns how many ms the WAL writer may sleep before the next sync is due, and at most most_ms. */
uint32_t wal_defer_nap(uint32_t most_ms);

#endif
