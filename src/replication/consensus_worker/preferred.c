/*
 * preferred.c - the leader hands over to a node with a higher leader_priority (rule C14).
 *
 * Writes are quickest when the leader is near the programs, so an operator can give the nodes there a higher priority.
 * Elections ignore priorities, so a failover is as quick as without them. The winner hands over later.
 *
 * Each hand-over pauses writes, so an unstable node must not get the lead again and again. It first has to be *fit*
 * for a while: healthy, caught up and well connected. It is a *setback* if a preferred node loses the lead or fails to
 * take it. From the second one on, each doubles that wait, up to a limit. Every node counts them, since any may lead
 * next. Runs in the consensus worker, the process that runs Raft.
 */
#include "common/elog.h"
#include "consensus_internal.h"
#include "lag.h"

/* A preferred node has to be fit for this many election timeouts before it gets the lead. */
#define FIT_TIMEOUTS UINT64_C(10)
#define SETBACKS_MAX 7
/* The count of setbacks is reset this many election timeouts after the last one. */
#define FORGIVEN_TIMEOUTS 1800

static int setbacks;
static uint64_t setback_us;

static void
count_setback(uint64_t us)
{
	setbacks += setbacks < SETBACKS_MAX;
	setback_us = us;
}

void
preferred_count_setbacks(uint64_t us)
{
	static uint64_t leader;

	if (us - setback_us > FORGIVEN_TIMEOUTS * cons.raft.timing.election_us)
		setbacks = 0;
	if (cons.raft.leader == 0 || cons.raft.leader == leader)
		return;
	if (standing_of(leader)->priority > standing_of(cons.raft.leader)->priority)
		count_setback(us);
	leader = cons.raft.leader;
}

/*
 * Is the follower p healthy, caught up and well connected enough to lead? A node that reaches fewer voters than this
 * one would cut one of them off.
 */
static bool
is_fit(const RaftPeer *p)
{
	const Standing *s = standing_of(p->id);

	return p->up && p->mode == RAFT_STREAM && raft_is_voter(&cons.raft.config, p->id) &&
		   health_is_reported_good(p->id) && !compare_suspects(p->id) && s->phase == JOIN_IN_STEP &&
		   s->reaches >= standing_of(cons.raft.self)->reaches;
}

/* Returns the fit follower with the highest leader_priority above this node's, or NULL. */
static const RaftPeer *
favourite(void)
{
	const RaftPeer *best = NULL;

	for (const RaftPeer *p = cons.raft.peer; p < cons.raft.peer + cons.raft.npeers; p++)
		if (standing_of(p->id)->priority > standing_of(best != NULL ? best->id : cons.raft.self)->priority &&
			is_fit(p))
			best = p;
	return best;
}

/* Is the follower p close enough to take over at once? Writes wait until the successor has all of the log. */
static bool
takes_over_quickly(const RaftPeer *p, uint64_t us)
{
	return (p->seen >= cons.end_told || lag_ms(p->seen, us) < cons.current.members.election_ms / 2) &&
		   consensus_would(RAFT_EV_TRANSFER, NULL, p->id) == RAFT_ACCEPTED;
}

void
preferred_tick(uint64_t us)
{
	static uint64_t fit_id, fit_since_us, tried_term;
	bool leads = cons.raft.role == RAFT_LEADER && !cons.raft.transferring;
	const RaftPeer *p = leads ? favourite() : NULL;
	uint64_t wait_us;

	if (leads && tried_term == cons.raft.vote.term) {
		tried_term = 0;
		count_setback(us);
	}
	if (p == NULL || p->id != fit_id) {
		fit_id = p != NULL ? p->id : 0;
		fit_since_us = us;
		return;
	}
	wait_us = (FIT_TIMEOUTS << (setbacks > 1 ? setbacks - 1 : 0)) * cons.raft.timing.election_us;
	if (us - fit_since_us < wait_us || !takes_over_quickly(p, us))
		return;
	elog(LOG_LEVEL_LOG,
		 "node %s has a higher leader_priority, and has been healthy for %llu ms: letting it lead",
		 membership_find(&cons.current.members, p->id)->name, (unsigned long long) (wait_us / 1000));
	tried_term = cons.raft.vote.term;
	fit_id = 0;
	if (consensus_transfer(p->id) != ST_OK)
		elog(LOG_LEVEL_WARNING, "the preferred node cannot lead: %s", status_detail());
}
