/*
 * self_repair.c - a follower with a damaged table begins its own repair (rule C7). Consensus worker only.
 *
 * During a repair the node neither votes nor counts (rule L5). So it begins one only while a majority of the voters is
 * healthy and caught up without it. Its own report of the damage is older than any report that the others still
 * believe, so two damaged nodes never count on each other.
 */
#include "common/elog.h"
#include "consensus_internal.h"
#include "storage/damage.h"

/* A node that still applies its log waits for this long, so that a comparison can show that the damage is gone. */
#define GRACE_US UINT64_C(60000000)

static bool
is_sound(uint64_t id)
{
	return id != cons.raft.self && health_is_reported_good(id) && standing_of(id)->phase == JOIN_IN_STEP;
}

static bool
others_are_enough(void)
{
	const Membership *m = &cons.current.members;
	int sound = 0;

	for (int i = 0; i < m->n; i++)
		sound +=
			m->node[i].voter && is_sound(m->node[i].incarnation) && !compare_suspects(m->node[i].incarnation);
	return is_sound(cons.raft.leader) && !compare_suspects(cons.raft.leader) &&
		   2 * sound > membership_voters(m);
}

void
self_repair_tick(uint64_t us)
{
	static uint64_t damaged_since_us;

	if ((health_problems_of(cons.raft.self) & AILS_DAMAGED) == 0 || damaged_since_us == 0)
		damaged_since_us = us;
	if (cons.repairing || cons.raft.role != RAFT_FOLLOWER || cons.raft.leader == 0 ||
		us - damaged_since_us < health_report_lasts_us() + (kvstore_is_stuck() ? 0 : GRACE_US) ||
		!others_are_enough())
		return;
	elog(LOG_LEVEL_WARNING,
		 "this node has a damaged table, and the others are healthy, so its repair begins");
	compare_begin_repair();
}
