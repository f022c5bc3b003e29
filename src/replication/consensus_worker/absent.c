/*
 * absent.c - tells the engine which log the other members need (rule C19). Consensus worker only.
 *
 * A member that is away, or that reads the log which it has missed, needs the log from where its own ends. Each node
 * keeps that log, because it may lead when the member returns. The plan of the disk bounds it by the size of the data
 * and by the free space. For the followers that it hears, a leader keeps up to wal_keep_max until its disk is full.
 */
#include "absent.h"

#include "common/config.h"
#include "common/integer.h"
#include "consensus_internal.h"
#include "storage/space.h"
#include "storage/kvstore.h"

/* A member counts as silent after this many election timeouts. A healthy one reports once in each. */
#define SILENT_TIMEOUTS 2

/* The entries are in the order of Raft's peers. */
static MemberEnd ends[MEMBERSHIP_NODES_MAX];
static ReplKept kept[MEMBERSHIP_NODES_MAX];

static bool
is_heard(const RaftPeer *p, uint64_t us)
{
	uint64_t heard_us = report_heard_us(p->id);

	return p->up &&
		   (health_is_reported_good(p->id) || us < heard_us + SILENT_TIMEOUTS * cons.raft.timing.election_us);
}

static MemberFacts
gather_facts(const RaftPeer *p, uint64_t us)
{
	const Standing *standing = standing_of(p->id);
	bool leads = cons.raft.role == RAFT_LEADER;

	return (MemberFacts){ .id = p->id,
						  .is_heard = is_heard(p, us),
						  .phase = standing->phase,
						  .reported = leads && p->seen != 0 ? p->seen : standing->needs,
						  .leads = leads,
						  .floor = wal_files_floor(),
						  .written = wal_written(),
						  .most = space_absent_most(),
						  .keep_max = (uint64_t) config.wal_keep_max };
}

Lsn
absent_needed_by(MemberEnd *end, MemberFacts f)
{
	if (end->id != f.id || f.is_heard || end->was_heard) {
		end->earliest = max_u64(f.reported, f.floor);
		end->latest = f.written;
	}
	end->id = f.id;
	end->was_heard = f.is_heard;
	/* A member that has just returned is heard before its first report, and may need all that was kept. */
	if (f.is_heard && (f.phase == JOIN_IN_STEP || (f.reported != 0 && f.reported < f.floor)))
		return 0;
	/* Under fast writes, an old report alone would make a member seem too far behind as soon as it is missed. */
	if (f.written - min_u64(f.written, end->latest) <= f.most)
		return end->earliest;
	/* The member is too far behind, as far as this node knows. But it may have got further under another leader. */
	if (!f.leads)
		return 0;
	return max_u64(end->earliest, f.written - min_u64(f.written, f.keep_max));
}

void
absent_tick(uint64_t us)
{
	const Raft *r = &cons.raft;
	Lsn absent = CLAIM_NO_LOG, followers = CLAIM_NO_LOG;

	for (int i = 0; i < r->npeers; i++) {
		const RaftPeer *p = &r->peer[i];
		Lsn from = absent_needed_by(&ends[i], gather_facts(p, us));

		kept[i] = (ReplKept){ .as_absent = from, .for_copy = joiners_log_from(p->id) };
		if (from != 0)
			absent = min_u64(absent, from);
		if (r->role == RAFT_LEADER && is_heard(p, us)) {
			kept[i].as_follower = raft_needed_by(r, p);
			followers = min_u64(followers, kept[i].as_follower);
		}
	}
	space_claim_log(CLAIM_ABSENT, absent);
	space_claim_log(CLAIM_FOLLOWER, followers);
}

ReplKept
absent_kept_for(uint64_t id)
{
	for (int i = 0; i < cons.raft.npeers; i++)
		if (ends[i].id == id)
			return kept[i];
	return (ReplKept){ 0 };
}
