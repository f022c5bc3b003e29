/*
 * recent_log.h - the operations of the newest log, read from its ring. Any process.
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

#endif
