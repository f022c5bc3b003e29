/*
 * gone.c - the leader's process has ended, so its followers need not wait a whole election timeout (rule R6).
 *
 * Raft notices a dead leader only by its silence, and writes stall meanwhile. But if just its process has died, its
 * connections close and nobody listens at its port (PEER_EV_GONE). Followers then vote at once. A wrong guess costs
 * an election, and causes no stale read (raft/election.c).
 *
 * A leader that is restarted at once may listen again before they have checked. So a node that may have led in its
 * stored term, and has not led since its start, tells them itself. Runs in the consensus worker, which runs Raft.
 */
#include "common/elog.h"
#include "consensus_internal.h"

void
gone_noticed(uint64_t id)
{
	bool known = cons.raft.leader_gone;

	consensus_tell(RAFT_EV_PEER_GONE, id, 0, 0);
	if (cons.raft.leader_gone && !known)
		elog(LOG_LEVEL_LOG, "the leader seems to have gone: electing another one");
}

void
gone_tell(uint64_t id)
{
	const Raft *r = &cons.raft;
	RaftMsg m = { .kind = GONE_MSG, .from = r->self, .to = id, .term = r->vote.term };

	if (cons.terms_led == 0 && r->vote.voted_for == r->self)
		peers_send(&m);
}

void
gone_message(const RaftMsg *m)
{
	if (m->term == cons.raft.vote.term)
		gone_noticed(m->from);
}
