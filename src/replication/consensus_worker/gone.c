/*
 * gone.c - the leader's process has ended, so its followers need not wait a whole election timeout (rule R6).
 *
 * Consensus worker only. Followers learn of it from their connections (PEER_EV_GONE). A node that is started again at
 * once may be back before they have noticed, so it tells them itself.
 */
#include "common/elog.h"
#include "consensus_internal.h"

void
gone_noticed(uint64_t id)
{
	bool known = cons.raft.leader_gone;

	consensus_tell(RAFT_EV_PEER_GONE, id, 0, 0);
	if (cons.raft.leader_gone && !known)
		elog(LOG_LEVEL_LOG, "the leader seems to have gone: voting as soon as its read lease is over");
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
