/*
 * consensus_worker.c - the consensus worker process.
 *
 * Work is replication/consensus.h's. Here are its signals and its end. It tells the postmaster when the node takes
 * part: alone, that is when clients can be served; among others, they are told where the leader is.
 */
#include "common/config.h"
#include "common/elog.h"
#include "common/integer.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "ipc/stop_point.h"
#include "port/child.h"
#include "port/clock.h"
#include "port/proc.h"
#include "postmaster_internal.h"
#include "replication/consensus.h"
#include "storage/replay_cost.h"

#define REST_MS 500

static void
on_retire(int signo)
{
	(void) signo;
	child_retire = 1;
	if (my_slot_no >= 0)
		procslot_wake(my_slot_no);
}

/* Near the end of stop_notice, the workers of queues get no further job. So they are closed between two jobs. */
static void
plan_rest(void)
{
	uint64_t notice_ms = (uint64_t) config.stop_notice;

	if (notice_ms > 0 && nodestate_is_polled())
		atomic_store(&nodestate()->rest_from_ms, clock_mono_ms() + notice_ms - min_u64(notice_ms / 2, REST_MS));
}

void
consensus_main(void)
{
	Control control;
	Status st = control_read(&control);
	bool stops = false;

	if (st == ST_OK)
		st = consensus_start(&control);
	if (st != ST_OK)
		worker_cannot_start(st, "beginning to take part in the cluster");
	proc_signal(RETIRE_CONSENSUS_SIGNAL, on_retire);
	stop_point("start");
	child_report(REPORT_READY);
	while (!child_stop) {
		if (child_reload)
			worker_reload();
		child_end_if_orphaned();
		if (child_retire && !stops) {
			stops = true;
			plan_rest();
			consensus_begin_stop();
			child_report(REPORT_HANDED_OVER);
		} else {
			consensus_run_iteration();
		}
	}
	consensus_stop();
	replay_cost_before_stop();
	procslot_detach();
	child_exit(0);
}
