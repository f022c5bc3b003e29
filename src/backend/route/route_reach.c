/*
 * route_reach.c - checks that this follower reaches the leader's port for clients, where it forwards to. A backend.
 *
 * Raft uses another port. So behind a firewall, a follower may replicate well and still be unable to forward any
 * request. /readyz and kvctl's doctor should report that, so they have this file try a new connection (a *probe*). The
 * result is cached briefly in shared memory (NodeState). After a failure, the check is repeated in the background until
 * the leader answers.
 */
#include "common/elog.h"
#include "backend/park.h"
#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "probe.h"
#include "replication/address.h"
#include "replication/replstate.h"
#include "route_internal.h"
#include "storage/wait.h"

/* A result or a sign of life makes another check needless for this time. */
#define FRESH_NS (1000 * MS_NS)
/* How long a check waits for the leader's answer. */
#define ANSWER_NS (1500 * MS_NS)
/* The time between two probes of one check. */
#define AGAIN_NS (250 * MS_NS)
#define LOOK_MS 5
/* A check tries the leader's advertised address and its direct one. */
#define ADDRESSES 2

/* The state of this process's check whether the leader answers at its port for clients. */
static struct {
	/* When the check began, and in which Raft term. began_ns is 0 while no check is under way. */
	uint64_t began_ns, term;
	Probe probe[ADDRESSES];
} reach;

static bool
has_result(uint64_t age_ns, uint64_t now_ns)
{
	const NodeState *n = nodestate();

	return atomic_load(&n->reach_term) == atomic_load(&n->term) &&
		   now_ns < atomic_load(&n->reach_ns) + age_ns;
}

/*
 * Ends the check, and publishes its result. `unreachable` is the leader's address if it did not answer, or else NULL.
 */
static void
finish_check(const char *unreachable, uint64_t now_ns)
{
	char host[MEMBERSHIP_ADDRESS_MAX + 1];
	uint16_t port = 0;

	if (unreachable != NULL && address_split(unreachable, 0, host, &port) == ST_OK &&
		atomic_load(&nodestate()->unreachable_port) == 0)
		elog(LOG_LEVEL_WARNING,
			 "requests cannot be forwarded, because the leader does not answer at %s: open that port between "
			 "the nodes",
			 unreachable);
	atomic_store(&nodestate()->unreachable_port, port);
	atomic_store(&nodestate()->reach_term, reach.term);
	atomic_store(&nodestate()->reach_ns, now_ns);
	for (int i = 0; i < ADDRESSES; i++)
		probe_end(&reach.probe[i]);
	reach.began_ns = 0;
}

static bool
has_answered(Probe *p, const char *address, uint64_t now_ns)
{
	if (now_ns < probe_heard_ns(address) + FRESH_NS)
		return true;
	if (p->state == PROBE_IDLE || strcmp(address, p->address) != 0 ||
		(p->state == PROBE_UNANSWERED && now_ns >= p->began_ns + AGAIN_NS))
		probe_begin(p, address, now_ns);
	return probe_step(p, now_ns) >= PROBE_LIVES;
}

/* Begins a check of the leader's port, or continues the one under way. Returns true if the check has ended. */
static bool
advance_check(uint64_t now_ns)
{
	char advertised[MEMBERSHIP_ADDRESS_MAX + 1], direct[MEMBERSHIP_ADDRESS_MAX + 1];
	uint64_t term = atomic_load(&nodestate()->term);

	if (reach.began_ns == 0 || reach.term != term) {
		reach.began_ns = now_ns;
		reach.term = term;
	}
	(void) route_leader_address(false, advertised);
	if (advertised[0] == '\0' || atomic_load(&nodestate()->role) == NODE_LEADER ||
		!route_forwards(&(Router){ 0 }, false) || has_answered(&reach.probe[0], advertised, now_ns) ||
		(route_leader_address(true, direct) && has_answered(&reach.probe[1], direct, now_ns)))
		finish_check(NULL, now_ns);
	else if (now_ns >= reach.began_ns + ANSWER_NS)
		finish_check(advertised, now_ns);
	return reach.began_ns == 0;
}

Status
route_check_reach(Client *c)
{
	bool pool_repeats = c->pooled && atomic_load(&nodestate()->unreachable_port) != 0;

	if (has_result(FRESH_NS + (pool_repeats ? 2 * ANSWER_NS : 0), clock_mono_ns()))
		return ST_OK;
	while (!advance_check(clock_mono_ns())) {
		if (c->pooled)
			return client_park_for_ms(c, LOOK_MS);
		procslot_sleep(procslot_prepare_sleep(), LOOK_MS * UINT64_C(1000));
	}
	return ST_OK;
}

uint64_t
reach_tend(uint64_t now_ns)
{
	NodeState *n = nodestate();
	bool wanted = atomic_load(&n->reach_wanted) != 0 && atomic_exchange(&n->reach_wanted, 0) != 0;
	bool due = (wanted || atomic_load(&n->unreachable_port) != 0) && !has_result(FRESH_NS, now_ns);

	return (due || reach.began_ns != 0) && !advance_check(now_ns) ? now_ns + LOOK_MS * MS_NS : WAIT_FOREVER;
}
