/*
 * serve_log.h - has the log synced and applied for the waiting clients of a pool backend.
 *
 * A client with a process of its own drives its commit while it waits. A *pool backend* serves many clients in one
 * event loop, and must not block. Its client is suspended instead (it *parks*, backend/park.h), so the event loop does
 * that once for all of them.
 */
#ifndef BACKEND_SERVE_LOG_H
#define BACKEND_SERVE_LOG_H

#include "storage/wal.h"

/*
 * The loop calls this in each iteration, just before it prepares its sleep. `first` and `last` are the lowest and the
 * highest Park.position of its clients, or both 0. The process is woken when `first` is applied, or when it has to call
 * this again. may_sync says that the process has nothing else to do, and may sync the log itself. The call never
 * sleeps.
 */
void serve_log_want(Lsn first, Lsn last, bool may_sync);

#endif
