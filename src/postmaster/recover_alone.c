/*
 * recover_alone.c - kvd --recover-alone: a majority of the cluster is lost for good, and this node goes on
 * without it.
 *
 * Offline, holding the directory's lock. Gives up what Raft promises, so it says what may be
 * lost, and does nothing without --yes. The node becomes a cluster of one under a new cluster id: the old
 * members are strangers to it from then on, and it to them; what they may have agreed on meanwhile can
 * never be mixed with what it agrees on.
 *
 * In this order, each step synced; cut off anywhere, a start is refused (the marker) until it was done
 * again:
 *   marker; kvd.control with a new cluster id; the log replayed into tables, and the jump of versions (jump.c);
 *   term in the vote file; TERM and CONFIG {this node} in a new log; kvd.members; marker away.
 */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/config.h"
#include "ipc/logclock.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/fs.h"
#include "port/proc.h"
#include "postmaster_internal.h"
#include "replication/claim.h"
#include "replication/fence.h"
#include "replication/fetch.h"
#include "replication/membership.h"
#include "replication/votefile.h"
#include "storage/kvstore.h"
#include "storage/transfer.h"
#include "storage/wal.h"

#define MARKER "kvd.recover-alone"
#define CLOSE_GATE_MS 1000

Status
recover_alone_pending(void)
{
	bool has;

	KV_TRY(fs_exists(MARKER, &has));
	return has ? status_fail(ST_BUSY, "kvd --recover-alone was interrupted here: run it again until it is done")
			   : ST_OK;
}

static void
tell(const WalRecovery *log, const Vote *vote, const Membership *m, uint64_t self)
{
	printf("This node's log ends at %" PRIu64 "; its newest term is %" PRIu64
		   ", the newest it heard of %" PRIu64 ".\n",
		   log->end, log->last_term, vote->term);
	printf("It knows that a majority of the nodes had everything below %" PRIu64 ".\n", log->commit_hint);
	printf("LOST are all writes beyond %" PRIu64 ": other nodes may have acknowledged them, but they did not reach "
		   "this node.\n",
		   log->end);
	if (log->end > log->commit_hint)
		printf("The %" PRIu64 " bytes from %" PRIu64
			   " on may never have reached a majority; this node keeps them.\n",
			   log->end - log->commit_hint, log->commit_hint);
	if ((vote->flags & VOTE_RECOVERING) != 0)
		printf("WARNING: this node has cut damage out of its log, and has not received the lost part from the "
			   "others yet.\n");
	for (int i = 0; i < m->n; i++)
		if (m->node[i].incarnation != self)
			printf("Removed: %s %s at %s. It can come back only with an empty directory (--join).\n",
				   m->node[i].voter ? "voter" : "learner", m->node[i].name, m->node[i].peer_address);
}

/* TERM and CONFIG at the log's end, durable. */
static Status
write_log(const WalRecovery *log, Vote *vote, const Membership *alone)
{
	Lsn start, end = 0;
	Status st;
	int stuck;

	vote->term = (vote->term > log->last_term ? vote->term : log->last_term) + 1;
	vote->voted_for = alone->node[0].incarnation;
	vote->flags = 0;
	KV_TRY(votefile_write(vote));
	wal_set_alone_limit(UINT64_MAX);
	logclock_begin_term(log->last_time, 0); /* the next start steps: it knows the clock offset (rule T5) */
	KV_TRY(wal_begin_term(vote->term, logclock_now(), &start, &end));
	wal_open_gate();
	st = membership_insert(alone, &start, &end);
	if (!wal_close_gate(CLOSE_GATE_MS, &stuck) && st == ST_OK)
		st = status_fail(ST_INTERNAL, "the log cannot be closed to new writes");
	KV_TRY(st);
	while (wal_durable() < end)
		if (!wal_flush() && wal_out_of_space())
			return status_fail(ST_NO_SPACE, "no disk space for the log: free some, then run the command again");
	return wal_finish_mark();
}

Status
alone_begin(const Control *self, const WalRecovery *log, Vote *vote, const Membership *before)
{
	Membership alone = { .election_ms = before->election_ms, .level = before->level, .n = 1 };
	const Member *me = membership_find(before, self->node_incarnation);

	if (me != NULL)
		alone.node[0] = *me;
	else
		snprintf(alone.node[0].name, sizeof alone.node[0].name, "%.*s", MEMBERSHIP_NAME_MAX,
				 config.node_name);
	alone.node[0].incarnation = self->node_incarnation;
	alone.node[0].voter = true;
	alone.node[0].standby = false;
	KV_TRY(write_log(log, vote, &alone));
	return membership_file_write(&alone, wal_inserted());
}

/* From here on the directory is refused until the command has come to its end. */
static Status
leave_cluster(const Control *control, const Membership *m)
{
	Control next = *control;

	if (next.format < m->level)
		next.format = m->level;
	KV_TRY(proc_random(next.cluster_id, sizeof next.cluster_id));
	KV_TRY(initdir_make_marker(MARKER));
	KV_TRY(initdir_make_marker(CLAIM_RESTORED_FILE)); /* of a shard, the majority may be running after all */
	return control_write(&next);
}

/* The engine, and the log's end. jumped: the tables may be ahead of the log, which then begins anew after them. */
static Status
open_log(const Control *control, bool jumped, WalRecovery *log)
{
	TransferSum tables;
	bool installed, kept;

	KV_TRY(shmem_create(control));
	procslot_attach(PROC_REPLAY, PROC_REPLAY);
	KV_TRY(fetch_install(&installed)); /* as every start does: tables that came whole from another node count */
	if (fetch_has_discarded())
		return status_fail(ST_BAD_REQUEST, "this node has discarded its data to copy the leader's, and that copy is "
										   "unfinished: choose another node, or restore a backup");
	KV_TRY(transfer_tables_end(&tables));
	if (jumped)
		KV_TRY(wal_restart_at(tables.flushed, tables.term, &kept));
	KV_TRY(kvstore_open());
	KV_TRY(kvstore_recover(false));
	kvstore_recovered(log);
	return ST_OK;
}

typedef struct Asked {
	const Control *control;
	bool yes, fences;
} Asked;

/* Say what may be lost, and leave the cluster if that is wanted. Without a marker afterwards there is nothing to do. */
static Status
decide(void *arg)
{
	const Asked *asked = arg;
	uint64_t self = asked->control->node_incarnation;
	MembershipAt now, before;
	WalRecovery log;
	Vote vote;
	bool again;
	Status st;

	KV_TRY(fs_exists(MARKER, &again));
	KV_TRY(votefile_read(self, &vote));
	KV_TRY(open_log(asked->control, again, &log));
	st = membership_at_start(&now, &before);
	if (!again && (st == ST_NOT_FOUND || (st == ST_OK && membership_alone(&now.members, self)))) {
		printf("This node is alone already: nothing to do.\n");
		fflush(stdout);
		return ST_OK;
	}
	KV_TRY(st);
	tell(&log, &vote, &now.members, self);
	if (!asked->yes)
		printf("Run this command on all nodes that are left, and choose the one whose log ends last: it has lost the "
			   "least.\n"
			   "Nothing was changed. If the majority is lost for good and you choose this node, add --yes\n"
			   "With --fence, too, former members stop if they return and reach this node\n");
	fflush(stdout);
	if (asked->yes && asked->fences)
		KV_TRY(fence_record_promotion(asked->control->cluster_id, config.node_name));
	return asked->yes ? leave_cluster(asked->control, &now.members) : status_fail(ST_USAGE, "not done without --yes");
}

static Status
begin_alone(void *arg)
{
	const Control *control = arg;
	MembershipAt now, before;
	WalRecovery log;
	Vote vote;

	KV_TRY(votefile_read(control->node_incarnation, &vote));
	KV_TRY(open_log(control, true, &log));
	KV_TRY(membership_at_start(&now, &before));
	return alone_begin(control, &log, &vote, &now.members);
}

/* The lost writes have had the versions that would come next. */
static Status
raise_versions(const Control *control)
{
	uint64_t now = clock_wall_ms();
	TransferSum tables;
	Lsn to;

	KV_TRY(jump_replay(control, NULL));
	KV_TRY(transfer_tables_end(&tables));
	KV_TRY(jump_target(control, tables.flushed,
					   tables.log_time != 0 && now > tables.log_time ? (now - tables.log_time) / 1000 : 0,
					   &to));
	return jump_tables(control, to);
}

Status
recover_alone(const Control *control, bool yes, bool fences)
{
	Asked asked = { control, yes, fences };
	Control next;
	bool left;

	KV_TRY(jump_stage(NULL, decide, &asked));
	KV_TRY(fs_exists(MARKER, &left));
	if (!left)
		return ST_OK;
	KV_TRY(control_read(&next));
	KV_TRY(raise_versions(&next));
	KV_TRY(jump_stage("beginning a new log", begin_alone, &next));
	if (fs_is_file(FENCE_FILE)) /* it was about the former cluster */
		KV_TRY(fs_rename(FENCE_FILE, FENCE_LIFTED_FILE));
	KV_TRY(fs_unlink(MARKER));
	KV_TRY(fs_sync_dir("."));
	printf("Done: this node is a cluster of one, with a new identity. Start it, then add others: kvctl "
		   "cluster add, or kvctl setup install with their bundles\n"
		   "Name a new folder in backup jobs and archive services now: the old one refuses this cluster.\n");
	return ST_OK;
}
