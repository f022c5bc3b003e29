/*
 * discard.c - decides whether a follower may discard its data to make room for the leader's tables (rule C18).
 *
 * Such a node neither votes nor counts until it is in step again (rule L5). That keeps Raft safe, but a cluster in
 * which a majority has done so would never elect a leader again. This rule prevents that without any agreement between
 * the nodes. The folder's README has the argument.
 */
#include "bug.h"
#include "raft_internal.h"

bool
raft_may_discard(const Raft *r, uint64_t reached, const RaftReport *reports, int n)
{
	int further = 0;

	if (r->role != RAFT_FOLLOWER || r->leader == 0 || r->needs_tables)
		return false;
	for (int i = 0; i < n; i++)
		if (reports[i].id != r->self && raft_is_voter(&r->config, reports[i].id) &&
			(reports[i].durable > reached || BUG(DISCARD_ON_OLD_REPORT)))
			further++;
	if (BUG(DISCARD_COUNTS_ITSELF))
		further++;
	return 2 * further > raft_voters(&r->config);
}
