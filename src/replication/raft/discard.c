/*
 * discard.c - decides whether a follower may discard its data to make room for the leader's tables (rule C18).
 *
 * Such a node neither votes nor counts until it is in step again (rule L5). That keeps Raft safe, but a cluster in
 * which a majority has done so would never elect a leader again. This rule prevents that without any agreement between
 * the nodes. The folder's README has the argument.
 *
 * Nor does a node delete the last spare copy by itself. A follower needs two other nodes with all of its data. A
 * standby exists for the loss of all voters, which their present health does not rule out. So it waits for an operator.
 */
#include "bug.h"
#include "raft_internal.h"

#define OTHER_COPIES 2

bool
raft_discard_needs_order(const Raft *r)
{
	const RaftMember *self = raft_find_member(&r->config, r->self);

	if ((r->is_called_standby || (self != NULL && self->standby)) && !BUG(STANDBY_DISCARDS))
		return true;
	/* An order would not help one of two voters, because the majority needs it. */
	return !raft_is_voter(&r->config, r->self) && r->npeers < OTHER_COPIES && !BUG(DISCARD_LEAVES_ONE_COPY);
}

bool
raft_may_discard(const Raft *r, uint64_t reached, const RaftReport *reports, int n, bool ordered)
{
	int voters = 0, copies = 0;

	if (r->role != RAFT_FOLLOWER || r->leader == 0 || r->needs_tables)
		return false;
	for (int i = 0; i < n; i++) {
		if (raft_peer(r, reports[i].id) == NULL ||
			(reports[i].durable <= reached && !BUG(DISCARD_ON_OLD_REPORT)))
			continue;
		copies++;
		voters += raft_is_voter(&r->config, reports[i].id);
	}
	if (BUG(DISCARD_COUNTS_ITSELF)) {
		copies++;
		voters++;
	}
	if (2 * voters <= raft_voters(&r->config))
		return false;
	return ordered ||
		   (!raft_discard_needs_order(r) && (copies >= OTHER_COPIES || BUG(DISCARD_LEAVES_ONE_COPY)));
}
