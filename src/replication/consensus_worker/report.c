/*
 * report.c - what the consensus worker shows to others: the view (replication/replstate.h).
 *
 * Raft's state is private to this worker, but other processes need it to find the leader and to report the cluster's
 * status. So the worker copies a summary, the *view*, into shared memory. It has the leader, and each member's
 * addresses, progress and health.
 *
 * Consensus worker only. Published when something that people wait for has changed, and every REPORT_US.
 */
#include <stdio.h>
#include <string.h>

#include "consensus_internal.h"
#include "ipc/nodestate.h"
#include "lag.h"
#include "replication/isolation.h"
#include "replication/leaderless.h"
#include "storage/kvstore.h"
#include "storage/level.h"
#include "storage/notifier.h"

#define REPORT_US 100000

/* When each member was last heard. An entry has the index that its member had in the configuration at that time. */
static struct {
	uint64_t id, us;
} heard[MEMBERSHIP_NODES_MAX];

void
report_heard(uint64_t id)
{
	const Membership *m = &cons.current.members;

	for (int i = 0; i < m->n; i++)
		if (m->node[i].incarnation == id) {
			heard[i].id = id;
			heard[i].us = now_us();
		}
}

uint64_t
report_heard_us(uint64_t id)
{
	uint64_t newest = 0;

	/* The member may have had another index in an earlier configuration. */
	for (int i = 0; i < MEMBERSHIP_NODES_MAX; i++)
		if (heard[i].id == id && heard[i].us > newest)
			newest = heard[i].us;
	return newest;
}

static ReplPeerState
state_of(const RaftPeer *p)
{
	if (p == NULL || !p->up)
		return REPL_DOWN;
	switch (p->mode) {
	case RAFT_PROBE:
		return REPL_PROBE;
	case RAFT_CATCHUP:
		return REPL_CATCHUP;
	case RAFT_INSTALL:
		return REPL_INSTALL;
	case RAFT_STREAM:
		break;
	}
	return REPL_STREAM;
}

static void
show_peer(const Member *m, uint64_t us, ReplPeer *out)
{
	const RaftPeer *p = raft_peer(&cons.raft, m->incarnation);
	bool leading = cons.raft.role == RAFT_LEADER;
	Member at = *m;

	*out = (ReplPeer){ .id = m->incarnation, .voter = m->voter, .standby = m->standby, .state = state_of(p) };
	memcpy(out->name, m->name, sizeof out->name);
	memcpy(out->peer_address, m->peer_address, sizeof out->peer_address);
	memcpy(out->client_address, m->client_address, sizeof out->client_address);
	for (int i = 0; i < MEMBER_OWN_PORTS; i++)
		out->own_port[i] = peers_own_port(m->incarnation, i);
	peers_direct_address(m->incarnation, out->direct_address);
	out->kept = absent_kept_for(m->incarnation);
	out->ailments = health_problems_of(m->incarnation);
	out->priority = standing_of(m->incarnation)->priority;
	if (m->incarnation == cons.raft.self || out->state != REPL_DOWN)
		out->copy = standing_of(m->incarnation)->copy;
	out->closed = (uint8_t) peers_closed(m->incarnation);
	out->release = peers_release(m->incarnation);
	if (m->incarnation == cons.raft.self) {
		out->state = REPL_SELF;
		out->sent = cons.end_told;
		out->acked = cons.durable_told;
		out->heard_ms = us / 1000;
		clocks_describe(m->incarnation, out->trouble, sizeof out->trouble);
		return;
	}
	if (peers_reached(m->incarnation, &at)) {
		memcpy(out->peer_address, at.peer_address, sizeof out->peer_address);
		memcpy(out->client_address, at.client_address, sizeof out->client_address);
	}
	snprintf(out->trouble, sizeof out->trouble, "%s", peers_trouble(m->incarnation));
	/* The node became a member while it was already connected. Raft hears of that connection in the next iteration. */
	if (out->state == REPL_DOWN && out->trouble[0] == '\0')
		out->state = REPL_PROBE;
	if (out->trouble[0] == '\0')
		clocks_describe(m->incarnation, out->trouble, sizeof out->trouble);
	if (out->trouble[0] == '\0' && joiners_lacked_space(m->incarnation))
		snprintf(out->trouble, sizeof out->trouble, "%s lacked the disk space to keep the log for its copy",
				 leading ? "the leader" : "the node asked");
	if (p == NULL)
		return;
	out->heard_ms = report_heard_us(m->incarnation) / 1000;
	if (leading) {
		out->sent = p->next;
		out->acked = p->seen;
		out->lag_ms = p->seen < cons.end_told ? lag_ms(p->seen, us) : 0;
	}
}

/*
 * Updates how often the leader has changed, and for how long there was none. That time counts from a leader's last
 * message, when clients stopped being served, and not from the election.
 */
static void
follow_leaders(ReplView *v, uint64_t us)
{
	static uint64_t seen_us, missed_us, term, self_term;
	static bool gone;
	const Raft *r = &cons.raft;
	uint64_t patience_us = (uint64_t) cons.current.members.election_ms * 1000, newest = seen_us;

	if (r->leader != 0 && r->vote.term != term) {
		term = r->vote.term;
		v->leader_changes++;
		if (gone)
			/* The successor of a dead leader came sooner than an election timeout (rule R6). */
			patience_us = 0;
	}
	gone = r->leader_gone;
	if (seen_us == 0 || (r->leader == r->self && self_term == term))
		/* A node that leads needs no messages to know of a leader. */
		seen_us = newest = us;
	else if (r->leader != 0)
		newest = r->leader == r->self ? us : report_heard_us(r->leader);
	self_term = r->leader == r->self ? term : 0;
	if (newest > seen_us + patience_us)
		missed_us += newest - seen_us;
	seen_us = newest > seen_us ? newest : seen_us;
	v->leader_heard_ms = health_in_step_us(seen_us) / 1000;
	v->leaderless_ms = (missed_us + (us > seen_us + patience_us ? us - seen_us : 0)) / 1000;
}

/*
 * Has this node applied the configuration m, and is it a member there? That stays true after a restart, when no leader
 * may be there to tell how far behind this node is.
 */
static bool
is_applied_with_self(const MembershipAt *m)
{
	return m->end != 0 && kvstore_applied() >= m->end && membership_find(&m->members, cons.raft.self) != NULL;
}

static void
publish_standing(const ReplView *v)
{
	const ReplPeer *self = replview_peer(v, v->self);

	atomic_store(&nodestate()->is_standby, self != NULL && self->standby);
	atomic_store(&nodestate()->has_joined,
				 !v->recovering && self != NULL &&
					 (v->voter || (self->standby && (is_applied_with_self(&cons.current) ||
													 is_applied_with_self(&cons.previous)))));
}

static void
publish(uint64_t us)
{
	static ReplView v;
	const Raft *r = &cons.raft;

	v.term = r->vote.term;
	v.self = r->self;
	v.leader = r->leader;
	v.role = atomic_load(&nodestate()->role);
	v.voter = raft_is_voter(&r->config, r->self);
	v.recovering = r->vote.recovering;
	v.fetching = fetch_active();
	v.transferring = r->transferring;
	v.commit = r->commit;
	v.end = cons.end_told;
	v.durable = cons.durable_told;
	v.elections = cons.elections;
	v.terms_led = cons.terms_led;
	follow_leaders(&v, us);
	v.election_ms = cons.current.members.election_ms;
	v.level = kvstore_level();
	v.n = cons.current.members.n;
	for (int i = 0; i < v.n; i++)
		show_peer(&cons.current.members.node[i], us, &v.peer[i]);
	compare_show(&v);
	publish_standing(&v);
	replstate_publish(&v);
	isolation_note_view(&v);
	/* was_removed stays set if the other nodes can no longer be reached to repeat their refusal. */
	if (v.leader != 0 || leaderless_is_removed())
		atomic_store(&nodestate()->was_removed, v.leader == 0);
}

/*
 * Publishes how far the other members have the log. Requests wait for these positions, so they are not delayed until
 * the next view.
 */
static void
publish_copies(void)
{
	const Membership *m = &cons.current.members;
	Lsn descending[MEMBERSHIP_NODES_MAX] = { 0 };

	for (int i = 0; i < m->n && cons.raft.role == RAFT_LEADER; i++) {
		const RaftPeer *p = raft_peer(&cons.raft, m->node[i].incarnation);
		int at = i;

		if (p == NULL || p->id == cons.raft.self)
			continue;
		for (; at > 0 && descending[at - 1] < p->seen; at--)
			descending[at] = descending[at - 1];
		descending[at] = p->seen;
	}
	replstate_publish_copies(descending);
}

/*
 * Returns a hash of the members' states, so that a change is published at once. kvctl chooses the source of a backup by
 * these states.
 */
static uint64_t
states_of_members(void)
{
	const Membership *m = &cons.current.members;
	uint64_t all = 0;

	for (int i = 0; i < m->n; i++) {
		all = all * 31 + state_of(raft_peer(&cons.raft, m->node[i].incarnation));
		all = all * 31 + health_problems_of(m->node[i].incarnation);
	}
	return all;
}

void
report_tick(uint64_t us)
{
	static uint64_t next_us, term, leader, config, states;
	static bool gate_open;
	const Raft *r = &cons.raft;
	uint64_t states_now = states_of_members();
	bool new_role = leader != r->leader || gate_open != cons.gate_open;

	lag_record(r->end, us);
	publish_copies();
	if (atomic_load(&nodestate()->refilling) != 0 && replstate_lag_ms() != UINT32_MAX)
		atomic_store(&nodestate()->refilling, 0);
	if (us < next_us && term == r->vote.term && !new_role && config == cons.current.start &&
		states == states_now)
		return;
	states = states_now;
	next_us = us + REPORT_US;
	term = r->vote.term;
	leader = r->leader;
	config = cons.current.start;
	gate_open = cons.gate_open;
	publish(us);
	if (new_role)
		notifier_role_changed();
}
