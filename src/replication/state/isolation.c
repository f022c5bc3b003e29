/*
 * isolation.c - tracks when this node was out of touch with its cluster (replication/isolation.h).
 *
 * The consensus worker publishes a deadline, and postpones it whenever it hears from the cluster. So a backend also
 * knows of an isolation if that worker stands still, or has not run yet since the whole machine stood still.
 */
#include "replication/isolation.h"

#include "common/integer.h"
#include "ipc/nodestate.h"
#include "port/clock.h"

/* A silence is an isolation if it lasts this long, and also longer than the wait for an election can. */
#define SILENCE_MIN_MS 2000
#define SILENCE_ELECTIONS 2
/*
 * TCP doubles its pause after each retransmission, up to this bound. So a delayed request arrives at most as long after
 * an isolation as that has lasted. The margin is for the first pause, and for a slow network.
 */
#define RETRANSMISSION_MAX_MS 120000
#define MARGIN_MS 2000

/* Returns the latest time since which a majority of the voters was heard. The view has the present for this node. */
static uint64_t
majority_heard_ms(const ReplView *v)
{
	uint64_t latest_ms = 0;

	for (const ReplPeer *p = v->peer; p < v->peer + v->n; p++) {
		int voters = 0, heard = 0;

		for (const ReplPeer *q = v->peer; q < v->peer + v->n; q++) {
			voters += q->voter;
			heard += q->voter && q->heard_ms >= p->heard_ms;
		}
		if (2 * heard > voters)
			latest_ms = max_u64(latest_ms, p->heard_ms);
	}
	return latest_ms;
}

void
isolation_note_view(const ReplView *v)
{
	static uint64_t contact_ms;
	NodeState *node = nodestate();
	const ReplPeer *leader = v->leader != v->self ? replview_peer(v, v->leader) : NULL;
	uint64_t heard_ms = max_u64(majority_heard_ms(v), leader != NULL ? leader->heard_ms : 0);
	uint64_t silence_ms = max_u64(SILENCE_MIN_MS, SILENCE_ELECTIONS * (uint64_t) v->election_ms);
	uint64_t due_ms = atomic_load(&node->isolated_at_ms);

	if (heard_ms <= contact_ms)
		return;
	/* The past isolation is published before the deadline moves, so that no backend misses both. */
	if (due_ms != 0 && heard_ms >= due_ms) {
		uint64_t late_ms = heard_ms + min_u64(heard_ms - contact_ms, RETRANSMISSION_MAX_MS) + MARGIN_MS;

		atomic_store(&node->was_isolated_at_ms, due_ms);
		atomic_store(&node->late_until_ms, max_u64(late_ms, atomic_load(&node->late_until_ms)));
	}
	contact_ms = heard_ms;
	atomic_store(&node->isolated_at_ms, heard_ms + silence_ms);
}

uint64_t
isolation_began_ns(uint64_t now_ns)
{
	NodeState *node = nodestate();
	uint64_t due_ns = atomic_load(&node->isolated_at_ms) * MS_NS;

	if (now_ns >= due_ns)
		return due_ns;
	if (now_ns >= atomic_load(&node->late_until_ms) * MS_NS)
		return 0;
	return atomic_load(&node->was_isolated_at_ms) * MS_NS;
}
