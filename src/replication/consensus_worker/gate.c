/*
 * gate.c - may this node's clients write, and who commits what they wrote?
 *
 * The processes that serve clients insert into the log by themselves, but Raft allows that only on a leader. The
 * *gate* is the switch in shared memory that admits their records. The consensus worker, which runs Raft, keeps it
 * open while this node leads and has logged the first record of its term.
 *
 * While the node is *alone* (the only voter), its own disk is the majority. So a sync of the log commits directly;
 * otherwise Raft commits (rule G7). To switch between the two, in either direction, the worker closes the gate and
 * waits until the log is synced.
 */
#include "common/elog.h"
#include "common/kv_assert.h"
#include "consensus_internal.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/child.h"
#include "port/clock.h"
#include "storage/chain.h"
#include "storage/kvstore.h"
#include "storage/lease_repeat.h"

/* How long closing the gate waits for running insertions, each of which is only a copy in memory (rule G2). */
#define CLOSE_GATE_MS 1000

/* Sync everything inserted so far, in this process. */
static void
flush_all(void)
{
	while (wal_durable() < wal_inserted())
		if (!wal_flush())
			procslot_sleep(procslot_prepare_sleep(), 1000);
}

void
gate_set_alone(bool alone)
{
	KV_DEBUG_ASSERT(!cons.gate_open);
	if (alone == cons.alone_without_end)
		return;
	/*
	 * What was inserted so far was promised by the old set of voters, so it is synced before the set changes. Raft
	 * commits what is inserted from here on, by the voters of the newest configuration.
	 */
	flush_all();
	wal_set_alone_limit(alone ? UINT64_MAX : wal_inserted());
	cons.alone_without_end = alone;
}

void
gate_close(void)
{
	int stuck;

	atomic_store(&nodestate()->gate_open, 0);
	replstate_set_heard(0, UINT64_MAX);
	if (!wal_close_gate(CLOSE_GATE_MS, &stuck)) {
		/* A stopped process in the middle of an insertion: only a restart of the node gets rid of it (rule G2). */
		elog(LOG_LEVEL_ERROR,
			 "the process in slot %d did not finish its write to the log in %d ms: restarting the node",
			 stuck, CLOSE_GATE_MS);
		child_exit(EXIT_FATAL);
	}
	cons.gate_open = false;
	/* Waiting writers then check again whether this node leads (rule G3). */
	kvstore_commit_moved();
}

void
gate_publish_heard(void)
{
	uint64_t us = raft_heard_us(&cons.raft);
	Lsn from = raft_serve_from(&cons.raft);

	/* Rule R5: other members may apply what is committed before this node does, and tell their clients of it. */
	if (cons.raft.config.n > 1 && from < cons.raft.commit)
		from = cons.raft.commit;
	replstate_set_heard(us == UINT64_MAX ? UINT64_MAX : us * 1000, chain_visible_end(from));
}

void
gate_open(void)
{
	if (cons.gate_open)
		return;
	if (cons.raft.config.n > 1)
		atomic_store(&nodestate()->listeners_lost_ms, clock_mono_ms());
	wal_open_gate();
	cons.gate_open = true;
	/* In a new cluster, history has to begin before any client writes. */
	history_begin_tick();
	atomic_store(&nodestate()->gate_open, 1);
}

void
gate_change_alone(bool alone)
{
	bool reopen = cons.gate_open;

	if (alone == cons.alone_without_end)
		return;
	if (reopen)
		gate_close();
	gate_set_alone(alone);
	if (reopen) {
		gate_open();
		/* Nothing has changed for Raft, so it would not publish this again. */
		gate_publish_heard();
	}
}

void
gate_tick(void)
{
	bool alone = membership_alone(&cons.current.members, cons.raft.self);

	if (cons.gate_open && !wal_out_of_space() && lease_repeat_waiting(wal_generation()) != ST_OK)
		elog(LOG_LEVEL_DEBUG, "cannot repeat the renewals that wait: %s", status_detail());
	if (alone && !cons.alone_without_end && cons.gate_open && cons.raft.commit >= cons.current.end)
		gate_change_alone(true);
}
