/*
 * notifier.c - the notifier process: wakes the backends that wait for changes.
 *
 * A *backend* serves a client, which may watch keys or block on them. This one process matches the log against all
 * that they wait for, so neither writers nor idle clients have to.
 *
 * Its work is storage/notifier.h's. If it ends, the postmaster starts another one, and no client notices.
 */
#include "storage/notifier.h"

#include "common/elog.h"
#include "ipc/childsig.h"
#include "port/child.h"
#include "postmaster_internal.h"

void
notifier_main(void)
{
	if (notifier_start() != ST_OK) {
		elog(LOG_LEVEL_FATAL, "cannot start the notifier: %s", status_detail());
		child_exit(EXIT_FATAL);
	}
	while (!child_stop) {
		if (child_reload)
			worker_reload();
		if (notifier_tick())
			child_end_if_orphaned();
	}
	notifier_end();
	procslot_detach();
	child_exit(0);
}
