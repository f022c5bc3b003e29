/*
 * fencing.c - a node stops when a standby of its cluster was promoted, and tells the others (replication/fence.h).
 *
 * A *standby* is a replica without a vote, which an operator can promote to a new cluster. If the old cluster
 * continued, both could grant the same lock. So the promoted node refuses the old members with a *notice*. A member
 * that gets it stores it in a file, and is *fenced*: each start only passes the notice on to the other members, and
 * then fails. A running node restarts for that, so it serves no client meanwhile.
 *
 * Any other start first asks the standbys, but only for a limited time. So a member that reaches no node with the
 * notice is not fenced. Runs in the consensus worker, the process that runs Raft.
 */
#include "common/elog.h"
#include "common/integer.h"
#include "consensus_internal.h"
#include "ipc/childsig.h"
#include "ipc/procslot.h"
#include "port/child.h"
#include "port/clock.h"
#include "replication/fence.h"

/* The shortest time that a start waits for its standbys. A distant one needs several round trips to answer. */
#define ASK_MS_MIN 2000
/* How long a fenced node stays up to tell the other members. Each of them tries to connect at least once a second. */
#define TELL_MS 2500
#define NAP_US 2000

static char lifted[FENCE_NOTICE_SIZE];

static bool
has_new_notice(void)
{
	return peers_fence_notice()[0] != '\0' && strcmp(peers_fence_notice(), lifted) != 0;
}

/*
 * Drives the connections, and sleeps briefly. Their events are left for the main loop, so peers_wait() itself would not
 * sleep.
 */
static void
tend_connections(void)
{
	child_end_if_orphaned();
	peers_wait(0);
	procslot_sleep(procslot_prepare_sleep(), NAP_US);
}

static bool
lacks_answer_of_standby(void)
{
	const Membership *m = &cons.current.members;

	for (int i = 0; i < m->n; i++)
		if (m->node[i].standby && peers_release(m->node[i].incarnation).level == 0)
			return peers_fence_notice()[0] == '\0';
	return false;
}

static Status
tell_others(const char *notice)
{
	peers_refuse_members(notice);
	for (uint64_t end_ms = clock_mono_ms() + TELL_MS; clock_mono_ms() < end_ms && !child_stop;)
		tend_connections();
	return status_fail(
		ST_FOREIGN,
		"this node is fenced, because %s. Its data is unchanged. Move this directory away, and add the "
		"node to the new cluster. Only if the promotion was a mistake, rename " FENCE_FILE
		" to " FENCE_LIFTED_FILE " (doc/cluster.md)",
		notice);
}

Status
fencing_start(void)
{
	uint64_t end_ms = clock_mono_ms() + max_u64(cons.current.members.election_ms, ASK_MS_MIN);
	char notice[FENCE_NOTICE_SIZE];

	KV_TRY(fence_read(FENCE_LIFTED_FILE, lifted));
	KV_TRY(fence_read(FENCE_FILE, notice));
	if (notice[0] != '\0')
		return tell_others(notice);
	while (lacks_answer_of_standby() && clock_mono_ms() < end_ms && !child_stop)
		tend_connections();
	if (!has_new_notice())
		return ST_OK;
	KV_TRY(fence_write(peers_fence_notice()));
	return tell_others(peers_fence_notice());
}

void
fencing_tick(void)
{
	if (!has_new_notice())
		return;
	if (cons.gate_open)
		gate_close();
	elog(LOG_LEVEL_ERROR, "%s, so this cluster must not continue: closing all clients", peers_fence_notice());
	if (fence_write(peers_fence_notice()) == ST_OK)
		child_exit(EXIT_FATAL);
	elog(LOG_LEVEL_FATAL, "cannot write " FENCE_FILE ", so do not start this node again: %s",
		 status_detail());
	child_exit(EXIT_GIVE_UP);
}
