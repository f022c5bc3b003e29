/*
 * leaderless.c - reads from the view why this node knows no leader. Any process of the server.
 *
 * An error should tell whether waiting helps: an election ends by itself, but a node that was removed from the cluster
 * waits in vain. The *view* is the summary of Raft's state in shared memory (replication/replstate.h), so no other node
 * has to be asked.
 */
#include "replication/leaderless.h"

#include "common/no_leader.h"
#include "ipc/nodestate.h"
#include "replication/replstate.h"
#include "port/clock.h"

/*
 * Does another node refuse this one as removed or replaced? A removed node may never get the record that removes it,
 * and learns of that only from such a refusal.
 */
static bool
is_refused(const ReplView *v)
{
	for (int i = 0; i < v->n; i++)
		if (strstr(v->peer[i].trouble, REFUSED_AS_REMOVED) != NULL ||
			strstr(v->peer[i].trouble, REFUSED_AS_REPLACED) != NULL)
			return true;
	return false;
}

bool
leaderless_is_removed(void)
{
	ReplView v;

	replstate_view(&v);
	return v.leader == 0 && is_refused(&v);
}

const char *
leaderless_reason(void)
{
	ReplView v;

	replstate_view(&v);
	if (v.leader != 0)
		return NULL;
	return is_refused(&v) ? NO_MEMBER_TEXT : NO_LEADER_TEXT;
}

bool
leaderless_lacks_majority(void)
{
	int voters = 0, connected = 0;
	ReplView v;

	replstate_view(&v);
	for (const ReplPeer *p = v.peer; p < v.peer + v.n; p++) {
		voters += p->voter;
		connected += p->voter && (p->id == v.self || p->release.level != 0);
	}
	return (voters > 1 || atomic_load(&nodestate()->is_standby)) &&
		   (2 * connected <= voters ||
			(v.leader == 0 && clock_mono_ms() >= v.leader_heard_ms + v.election_ms * 3 / 4));
}
