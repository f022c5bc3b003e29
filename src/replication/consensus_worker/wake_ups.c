/*
 * wake_ups.c - wake-ups that a busy cluster can do without. Consensus worker only.
 *
 * Waking a process for each sync and each commit costs CPU time. This file finds two cases in which no client waits
 * for the result, so that the work can be batched.
 *
 * A leader's own sync commits nothing while it still waits for a follower's acknowledgement. So the end of that sync
 * does not wake the consensus worker, the process that runs Raft. It notices the sync with the next acknowledgement.
 *
 * A voting follower with steady writes and no reader for a second tells the leader so. The leader may then send it the
 * log only every 20 ms (raft/progress.c). That ends when a reader comes (storage/readers.h), users or limits change, or
 * the writes pause. So nothing is delayed on a quiet cluster.
 */
#include "wake_ups.h"

#include "common/config.h"
#include "common/integer.h"
#include "consensus_internal.h"
#include "ipc/shortcut.h"
#include "ipc/stop_point.h"
#include "storage/kvstore.h"
#include "storage/readers.h"

#define DELAY_US UINT64_C(20000)
#define ENDLESS_US UINT64_C(3600000000)
#define NO_READER_US UINT64_C(1000000)
/* While readers keep coming, the shared state of readers is changed at most once in this time. */
#define LOOK_US UINT64_C(100000)
/* A follower is busy once the commit position has moved this many times without a pause of BUSY_PAUSE_US. */
#define BUSY_COMMITS 64
#define BUSY_PAUSE_US UINT64_C(100000)

uint64_t
wake_ups_delay_us(uint64_t heartbeat_us)
{
	return shortcut_hook.endless ? ENDLESS_US : min_u64(DELAY_US, heartbeat_us);
}

/* ---- at a follower */

static bool
is_busy(uint64_t us)
{
	static Lsn commit;
	static uint64_t moved_us, moves;

	if (us - moved_us > BUSY_PAUSE_US)
		moves = 0;
	if (cons.raft.commit != commit) {
		commit = cons.raft.commit;
		moved_us = us;
		moves++;
	}
	return shortcut_hook.endless ? stop_point_skips("busy-follower") : moves >= BUSY_COMMITS;
}

/*
 * May this node get the log late? A learner may not, because it acknowledges only what it has applied. Nor may a
 * node with stale reads, whose age must not depend on earlier reads.
 */
static bool
may_be_late(void)
{
	const Raft *r = &cons.raft;

	return r->role == RAFT_FOLLOWER && r->leader != 0 && raft_is_voter(&r->config, r->self) &&
		   !r->vote.recovering && !r->fetching && config.stale_reads == 0;
}

static bool
is_busy_without_readers(uint64_t us)
{
	static uint64_t looking_us;
	bool wanted = is_busy(us) && may_be_late();
	ReadersState state = readers_state();

	if (!wanted && state == READERS_ABSENT) {
		readers_begin_looking();
	} else if (state == READERS_SEEN && may_be_late() && us - looking_us >= LOOK_US) {
		readers_begin_looking();
		looking_us = us;
	} else if (wanted && state == READERS_LOOKING && us - looking_us >= NO_READER_US) {
		readers_declare_absent();
	}
	return readers_state() == READERS_ABSENT;
}

/* ---- at a leader */

static bool
own_sync_matters(void)
{
	const Raft *r = &cons.raft;

	if (!cons.gate_open || r->role != RAFT_LEADER || r->transferring || raft_voters(&r->config) == 1 ||
		cons.durable_told < r->commit)
		return true;
	for (int i = 0; i < r->npeers; i++)
		if (r->peer[i].acked > r->commit)
			return true;
	return false;
}

/*
 * Chooses up to which position the end of a sync does not wake this worker. Returns true if a sync may have ended
 * unnoticed, and matters now.
 */
static bool
choose_quiet_syncs(void)
{
	static Lsn until;
	Lsn before = until;

	until = shortcut_is_on(SHORTCUT_QUIET_SYNC) && !own_sync_matters() ? cons.end_told : 0;
	if (until != before)
		kvstore_quiet_syncs(until);
	return until < before && wal_durable() != cons.durable_told;
}

/* ---- messages */

void
wake_ups_tell(RaftMsg *m)
{
	if (m->kind == RAFT_APPEND && replstate_is_urgent())
		m->flags |= RAFT_URGENT;
}

void
wake_ups_hear(const RaftMsg *m)
{
	if (m->kind == RAFT_APPEND && (m->flags & RAFT_URGENT) != 0)
		readers_announce();
}

/* ---- each iteration */

void
wake_ups_tick(uint64_t us)
{
	bool late = is_busy_without_readers(us);

	if (late != cons.raft.no_readers)
		consensus_tell(late ? RAFT_EV_NO_READERS : RAFT_EV_READERS, 0, 0, 0);
}

uint64_t
wake_ups_before_sleep(void)
{
	return choose_quiet_syncs() ? 0 : UINT64_MAX;
}
