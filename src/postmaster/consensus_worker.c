/*
 * consensus_worker.c - the consensus worker process.
 *
 * Work is replication/consensus.h's. Here are its signals and its end. It tells the postmaster when the node takes
 * part: alone, that is when clients can be served; among others, they are told where the leader is.
 */
#include "common/elog.h"
#include "ipc/childsig.h"
#include "port/child.h"
#include "port/proc.h"
#include "postmaster_internal.h"
#include "replication/consensus.h"
#include "storage/prefetch.h"

/* Docker kills a server after 10 seconds. */
#define LAST_FLUSH_MS 4000

/* The engine still runs when this process ends, and nothing further is committed. */
static void
shorten_next_start(void)
{
	if (!kvstore_no_space() && kvstore_replay_is_costly() && kvstore_checkpoint(LAST_FLUSH_MS) != ST_OK)
		elog(LOG_LEVEL_LOG, "the memtables were not flushed within %d ms, so the next start replays their log",
			 LAST_FLUSH_MS);
}

static void
on_retire(int signo)
{
	(void) signo;
	child_retire = 1;
}

void
consensus_main(void)
{
	Control control;
	Status st = control_read(&control);

	if (st == ST_OK)
		st = consensus_start(&control);
	if (st != ST_OK)
		worker_cannot_start(st, "beginning to take part in the cluster");
	proc_signal(RETIRE_CONSENSUS_SIGNAL, on_retire);
	child_report(REPORT_READY);
	while (!child_stop) {
		if (child_reload)
			worker_reload();
		child_end_if_orphaned();
		consensus_turn();
	}
	consensus_stop();
	shorten_next_start();
	procslot_detach();
	child_exit(0);
}
