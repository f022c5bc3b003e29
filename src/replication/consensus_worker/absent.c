/*
 * absent.c - tells the engine which log the other members need (rule C19). Consensus worker only.
 *
 * A member that is away, or that reads the log which it has missed, needs the log from where its own ends. Each node
 * keeps that log, because it may lead when the member returns. storage/absent_log.c bounds it by the size of the data
 * and by the free space. For the followers that it hears, a leader keeps up to wal_keep_max until its disk is full.
 */
#include "common/config.h"
#include "common/integer.h"
#include "consensus_internal.h"
#include "storage/absent_log.h"
#include "storage/kvstore.h"

/* A member counts as silent after this many election timeouts. A healthy one reports once in each. */
#define SILENT_TIMEOUTS 2

/* Where each member's log ended when it was last heard, in the order of Raft's peers. */
static struct {
	uint64_t id;
	Lsn end;
} known[MEMBERSHIP_NODES_MAX];

static bool
is_heard(const RaftPeer *p, uint64_t us)
{
	uint64_t heard_us = report_heard_us(p->id);

	return p->up &&
		   (health_is_reported_good(p->id) || us < heard_us + SILENT_TIMEOUTS * cons.raft.timing.election_us);
}

/*
 * Returns the position from which this node keeps log for the member p. Returns 0 if it keeps no more for it than a
 * leader does for its followers.
 */
static Lsn
needed_by(int slot, const RaftPeer *p, uint64_t us)
{
	Lsn said = cons.raft.role == RAFT_LEADER && p->seen != 0 ? p->seen : standing_of(p->id)->needs;
	Lsn floor = wal_files_floor(), written = wal_written(), end;
	JoinPhase phase = standing_of(p->id)->phase;
	bool heard = is_heard(p, us);

	/* A report may be an election timeout old, or missing. Then the member may need any log that is here. */
	if (known[slot].id != p->id || heard)
		known[slot].end = max_u64(said, floor);
	known[slot].id = p->id;
	end = known[slot].end;
	if (heard && (phase == JOIN_IN_STEP || phase == JOIN_UNKNOWN || (said != 0 && said < floor)))
		return 0;
	if (written - min_u64(written, end) <= absent_log_most())
		return end;
	/* The member is too far behind, as far as this node knows. But it may have got further under another leader. */
	if (cons.raft.role != RAFT_LEADER)
		return 0;
	return max_u64(end, written - min_u64(written, (uint64_t) config.wal_keep_max));
}

void
absent_tick(uint64_t us)
{
	const Raft *r = &cons.raft;
	Lsn absent = UINT64_MAX, followers = UINT64_MAX;

	for (int i = 0; i < r->npeers; i++) {
		const RaftPeer *p = &r->peer[i];
		Lsn from = needed_by(i, p, us);

		if (from != 0)
			absent = min_u64(absent, from);
		if (r->role == RAFT_LEADER && is_heard(p, us))
			followers = min_u64(followers, raft_needed_by(r, p));
	}
	absent_log_keep(absent != UINT64_MAX ? absent : 0);
	kvstore_keep_log(followers);
}
