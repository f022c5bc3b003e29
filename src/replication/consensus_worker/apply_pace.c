/*
 * apply_pace.c - a follower whose apply falls behind because of disk reads acknowledges more slowly (rule C15).
 *
 * This is backpressure. A follower can store log faster than it applies it. Without a brake its backlog would keep
 * growing, and a failover would wait until all of it is applied.
 *
 * To the leader, a late acknowledgement looks like a slow sync. So writers slow down only if no majority keeps up, and
 * no message is needed. What is committed already, and the first records of a term, are acknowledged at once by a
 * voter. A learner with a backlog acknowledges only what it has applied.
 */
#include "apply_pace.h"

#include "common/elog.h"
#include "common/integer.h"
#include "consensus_internal.h"
#include "lag.h"
#include "storage/chain.h"
#include "storage/prefetch.h"

#define LAG_ALLOWED_MS 200
/* While its lag exceeds LAG_ALLOWED_MS, a follower applies this many bytes for each byte that it acknowledges. */
#define APPLIED_PER_ACKNOWLEDGED 2
/* The longest delay of an acknowledgement, which is well within the timeout of a write. */
#define DELAY_MAX_US UINT64_C(2000000)
#define LEADER_LAG_MAX_MS 1000
/* The pause before a lagging leader hands over again. Its successor may be as far behind, and hand the lead back. */
#define HAND_OVER_AGAIN_US UINT64_C(60000000)

static bool
lags_by(uint64_t ms)
{
	return kvstore_apply_cold_ms() > ms && lag_ms(kvstore_taken(), now_us()) > ms;
}

/*
 * Returns the position that a learner may acknowledge. The leader promotes a learner by that position, so it must not
 * run ahead of a backlog of apply.
 */
static Lsn
durable_of_learner(Lsn durable)
{
	Lsn applied = kvstore_taken();

	if (applied >= cons.raft.commit)
		return durable;
	return min_u64(durable, applied > cons.durable_told ? applied : cons.durable_told);
}

Lsn
apply_pace_durable(Lsn durable)
{
	static Lsn resume_at;
	static uint64_t resume_us;
	const Raft *r = &cons.raft;
	Lsn harmless = r->commit > cons.durable_told ? r->commit : cons.durable_told;

	if (r->role == RAFT_FOLLOWER && !raft_is_voter(&r->config, r->self))
		return durable_of_learner(durable);
	if (r->role != RAFT_FOLLOWER || durable <= harmless || !lags_by(LAG_ALLOWED_MS) ||
		wal_term_at(r->commit - 1) != r->vote.term)
		return durable;
	if (kvstore_taken() < resume_at && now_us() < resume_us)
		return harmless;
	resume_at = kvstore_taken() + APPLIED_PER_ACKNOWLEDGED * (durable - harmless);
	resume_us = now_us() + DELAY_MAX_US;
	return durable;
}

void
apply_pace_tick(uint64_t us)
{
	static uint64_t again_us;
	uint64_t to;

	if (!cons.gate_open || kvstore_taken() >= wal_gate_from() || us < again_us || !lags_by(LEADER_LAG_MAX_MS))
		return;
	to = health_successor();
	if (to == 0 || health_problems_of(to) != 0)
		return;
	again_us = us + HAND_OVER_AGAIN_US;
	elog(LOG_LEVEL_WARNING, "this node %s: letting another node lead", ailment_text(AILS_BEHIND));
	if (consensus_transfer(to) != ST_OK)
		elog(LOG_LEVEL_WARNING, "no other node can lead: %s", status_detail());
}
