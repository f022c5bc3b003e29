/*
 * recent_log.h - the operations of the newest log, read from its ring or its files. Any process.
 *
 * The store has no index by age, so the log is the cheap way to learn which keys have just changed. Moves between
 * shards, size limits and the clean-up of collections use it. The *ring* is the buffer with the newest log. The log may
 * be gone, so each caller needs another way, such as a scan.
 */
#ifndef STORAGE_RECENT_LOG_H
#define STORAGE_RECENT_LOG_H

#include "storage/op.h"
#include "storage/wal.h"

/* False ends the walk. The operation points into the copy of the log. */
typedef bool (*RecentVisit)(void *arg, const Op *op);

/*
 * Copies the applied records of [from, to) to `log`, and visits their operations. False: the ring does not have all of
 * them, they have more than `most` bytes, or the visitor has ended the walk.
 */
bool recent_log_each(Lsn from, Lsn to, uint64_t most, Buf *log, RecentVisit visit, void *arg);
/*
 * The same for a process that follows the log, so it also reads the files: a few large writes fill the whole ring.
 * False: the log is gone or unreadable, the process is too far behind, or the visitor has ended the walk.
 * REQUIRES applied ends of records, and that the process has no hold on the log.
 */
bool recent_log_follow(Lsn from, Lsn to, RecentVisit visit, void *arg);

#endif
