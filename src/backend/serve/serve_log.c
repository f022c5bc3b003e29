/*
 * serve_log.c - decides who syncs the log for the parked clients of a pool backend (serve_log.h).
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
