/*
 * jump.c - raises the versions of a data directory, offline: for kvd --restore, --recover-alone and --import-etcd.
 *
 * Clients may know versions, cursors, sessions and fencing tokens from writes that this directory lacks. If new writes
 * got the same versions, a compare by version would succeed wrongly, and a watch would skip changes. Versions come from
 * log positions. So the log is replayed into tables, and begins again at a far higher position: the *jump*. How far the
 * lost writes went is unknown, so the distance is a generous estimate.
 *
 * The engine's shared memory is set up for a single start, so each stage that opens the engine is a process of its
 * own.
 */
#include <signal.h>
#include <stdio.h>

#include "common/elog.h"
#include "ipc/childsig.h"
#include "ipc/nodestate.h"
#include "port/beside.h"
#include "port/child.h"
#include "port/proc.h"
#include "postmaster_internal.h"
#include "storage/chain.h"
#include "storage/history.h"
#include "storage/kvstore.h"

#define FLUSH_MS 86400000
/*
 * The log jumps this many bytes further for each second since its newest known position, to cover the writes that were
 * lost meanwhile.
 */
#define JUMP_SECOND (UINT64_C(1) << 22)
#define JUMP_SECONDS_MAX (UINT64_C(1) << 24)

Status
jump_target(const Control *control, Lsn known, uint64_t seconds_since, Lsn *to)
{
	uint64_t segment = control->wal_segment_size;

	if (seconds_since > JUMP_SECONDS_MAX)
		seconds_since = JUMP_SECONDS_MAX;
	*to = (known + HISTORY_JUMP + seconds_since * JUMP_SECOND + segment) & ~(segment - 1);
	if (*to > WAL_LSN_MAX / 2 + WAL_LSN_MAX / 4)
		return status_fail(ST_OUT_OF_RANGE,
						   "this data was restored so often that its log positions are used up: load "
						   "a dump (kvctl dump) into a new server instead");
	return ST_OK;
}

Status
jump_stage(const char *what, Status (*stage)(void *arg), void *arg)
{
	Beside process = { 0 };
	Status st = beside_start(&process, stage, arg);

	if (st == ST_OK)
		st = beside_wait(&process);
	beside_end(&process);
	return st == ST_OK || what == NULL ? st : status_prefix(st, "%s", what);
}

/* ---- all of the log into tables */

typedef struct Replay {
	const Control *control;
	Status (*replayed)(void);
} Replay;

static Status
replay(const Replay *r)
{
	procslot_attach(PROC_REPLAY, PROC_REPLAY);
	KV_TRY(kvstore_open());
	atomic_store(&nodestate()->manifest_open, 1);
	KV_TRY(kvstore_recover(false));
	KV_TRY(kvstore_replay(true));
	chain_abandon_at_end();
	if (r->replayed != NULL)
		KV_TRY(r->replayed());
	return kvstore_checkpoint(FLUSH_MS);
}

static Status
fork_replay(const Replay *r, pid_t *pid)
{
	pid_t parent = child_self();
	Status st;

	KV_TRY(child_fork(pid));
	if (*pid != 0)
		return ST_OK;
	child_unblock_signals();
	proc_never_outlive(parent);
	st = replay(r);
	if (st != ST_OK)
		fprintf(stderr, "kvd: replaying the log: %s\n", status_detail());
	child_exit(st == ST_OK ? 0 : EXIT_FATAL);
}

/* Replays the log into tables. As in a normal start, one process replays, and another one writes the tables. */
static Status
replay_stage(void *arg)
{
	const Replay *r = arg;
	pid_t replayer, compactor = 0;
	ChildEnd end = { 0 };

	KV_TRY(shmem_create(r->control));
	KV_TRY(launch_make_pipes());
	KV_TRY(fork_replay(r, &replayer));
	while (!child_reap(&end)) {
		if (compactor == 0 && atomic_load(&nodestate()->manifest_open))
			KV_TRY(launch_child(PROC_COMPACTOR, PROC_COMPACTOR, -1, worker_ends_without_room, &compactor));
		child_poll(NULL, NULL, 0, 2);
	}
	if (end.pid == replayer && end.signal == 0 && end.code == 0) {
		/* The replay may have had nothing to write, and have ended before the compactor was started. */
		if (compactor == 0)
			return ST_OK;
		child_signal(compactor, CHILDSIG_STOP_WORKER);
		while (!child_reap(&end))
			child_poll(NULL, NULL, 0, 2);
		return ST_OK;
	}
	/* The replay may have failed before the compactor was started. */
	if (end.pid != replayer || compactor != 0)
		child_signal(end.pid == replayer ? compactor : replayer, SIGKILL);
	return status_fail(ST_INTERNAL, "%s, as said above",
					   end.pid == replayer ? "the log could not be replayed" : "tables could not be written");
}

Status
jump_replay(const Control *control, Status (*replayed)(void))
{
	Replay r = { control, replayed };

	return jump_stage("replaying the log", replay_stage, &r);
}

/* ---- the jump itself */

typedef struct Raise {
	const Control *control;
	Lsn to;
} Raise;

static Status
raise_stage(void *arg)
{
	const Raise *r = arg;

	KV_TRY(shmem_create(r->control));
	procslot_attach(PROC_COMPACTOR, PROC_COMPACTOR);
	KV_TRY(kvstore_open());
	KV_TRY(kvstore_compactor_open());
	return kvstore_jump(r->to);
}

Status
jump_tables(const Control *control, Lsn to)
{
	Raise r = { control, to };

	return jump_stage("raising the versions", raise_stage, &r);
}
