/*
 * serve_log.c - decides whether a pool backend syncs the log itself, or leaves that to the WAL writer (serve_log.h).
 *
 * A *pool backend* is a process that serves many clients in one event loop. Those that have written are suspended
 * (*parked*) until their records are committed. Syncing here saves the switch to another process, but blocks all
 * clients of the event loop meanwhile. So a pool backend flushes only when it expects that to be quick.
 */
#include "serve_log.h"

#include "ipc/procslot.h"
#include "storage/submit.h"
#include "storage/wal_defer.h"

/* Rule O4: a request that arrives during this process's own sync waits for it, so that sync has to be quick. */
void
serve_log_want(Lsn first, Lsn last, bool may_sync)
{
	bool flushes = wal_defers() ? wal_defer_has_time() : may_sync && kvstore_sync_ms() == 0;

	if (kvstore_drive(first, last, flushes))
		procslot_wake(my_slot_no);
}
