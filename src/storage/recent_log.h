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

/* A visitor of logged operations, which returns false to end the walk. The operation points into a copy of the log. */
typedef bool (*RecentVisit)(void *arg, const Op *op);

/*
 * Copies the applied records of [from, to) to `log`, and visits their operations. Returns false if the ring does not
 * have all of them, they have more than `most` bytes, or the visitor has ended the walk.
 */
bool recent_log_each(Lsn from, Lsn to, uint64_t most, Buf *log, RecentVisit visit, void *arg);
/*
 * Visits the operations of [from, to) like recent_log_each(), but also reads the log files, because a few large writes
 * fill the whole ring. Returns false if the log is gone or unreadable, the process is too far behind, or the visitor
 * has ended the walk. REQUIRES that both positions are applied ends of records, and that the process has no hold on the
 * log.
 */
bool recent_log_follow(Lsn from, Lsn to, RecentVisit visit, void *arg);

#endif
