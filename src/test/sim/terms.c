/*
 * terms.c - reads that backends confirm without the consensus worker, by the terms that voters show (rule R2).
 *
 * This models backend/route/link_round.c and backend/serve/link_confirm.c. Backends have connections of their own, and
 * see only what their worker has published. So they ask and answer while it is stopped, or waits for its disk.
 */
#include <string.h>

#include "sim.h"

/* Event.number holds the client in its top byte, and the number of the client's attempt below. */
constexpr int CLIENT_SHIFT = 24;
constexpr uint32_t ATTEMPT_MASK = (UINT32_C(1) << CLIENT_SHIFT) - 1;

static uint32_t
question_of(int client)
{
	return (uint32_t) client << CLIENT_SHIFT | (W.client[client].attempt & ATTEMPT_MASK);
}

static bool
shows_term(const Node *voter, uint64_t term)
{
	return voter->up && (voter->quorum.term == term || HBUG(ANY_TERM_CONFIRMS));
}

static void
confirm(Node *leader, Waiter *waiter)
{
	waiter->confirmed = true;
	waiter->at = leader->serve_from;
	W.term_reads++;
	clients_look(leader);
}

bool
terms_ask(Node *n, int c)
{
	Waiter *waiter = &n->waiter[c];
	uint64_t first = below(&W.chance, SLOTS);
	uint64_t count;

	if (n->quorum.need == 0 || !n->gate)
		return false;
	waiter->quorum = n->quorum;
	waiter->question = question_of(c);
	if (!HBUG(TERM_BEFORE_READ))
		waiter->nshown = 0;
	if (raft_quorum_confirms(&waiter->quorum, waiter->shown, waiter->nshown)) {
		confirm(n, waiter);
		return true;
	}
	count = below(&W.chance, 2) == 0 ? n->quorum.need : n->quorum.n;
	for (uint64_t i = 0; i < count && i < n->quorum.n; i++) {
		const Node *voter = node_of(waiter->quorum.voter[(first + i) % waiter->quorum.n]);

		if (voter != nullptr)
			push_aux(net_arrival(n->slot, voter->slot), EV_QUESTION, voter->slot, waiter->question, n->slot);
	}
	return true;
}

static bool
awaits_answers(const Waiter *waiter, uint32_t question)
{
	return waiter->arrived_us != 0 && !waiter->confirmed && waiter->quorum.need != 0 &&
		   waiter->question == question;
}

static void
take_question(const Node *voter, const Node *leader, uint32_t question)
{
	const Waiter *waiter = &leader->waiter[question >> CLIENT_SHIFT];

	if (awaits_answers(waiter, question) && shows_term(voter, waiter->quorum.term))
		push_aux(net_arrival(voter->slot, leader->slot), EV_TERM_SHOWN, leader->slot, question, voter->slot);
}

static void
take_answer(Node *leader, int voter_slot, uint32_t question)
{
	Waiter *waiter = &leader->waiter[question >> CLIENT_SHIFT];

	if (!awaits_answers(waiter, question) ||
		memcmp(&waiter->quorum, &leader->quorum, sizeof leader->quorum) != 0)
		return;
	for (uint64_t i = 0; i < waiter->quorum.n && waiter->nshown < SLOTS; i++)
		if (waiter->quorum.voter[i] % SLOTS == (uint64_t) voter_slot)
			waiter->shown[waiter->nshown++] = waiter->quorum.voter[i];
	if (raft_quorum_confirms(&waiter->quorum, waiter->shown, waiter->nshown))
		confirm(leader, waiter);
}

void
terms_follower_asks(Node *n, int c)
{
	const Node *follower = &W.node[below(&W.chance, SLOTS)];
	Client *client = &W.client[c];

	if (!follower->up || follower == n || follower->pause == NODE_STOPPED)
		return;
	client->follower_id = follower->id;
	client->follower_term = follower->quorum.term;
	client->follower_floor = W.seen_index;
	push(net_arrival(follower->slot, n->slot), EV_FOLLOWER_ASKS, n->slot, question_of(c));
}

/* The follower would read what the leader has applied, or more. So the leader's answer stands for its answer. */
static void
take_follower_question(Node *leader, uint32_t question)
{
	int c = (int) (question >> CLIENT_SHIFT);
	const Client *client = &W.client[c];
	Waiter *waiter = &leader->waiter[c];

	if (question != question_of(c) || !leader->gate ||
		(client->follower_term != leader->quorum.term && !HBUG(ANY_TERM_CONFIRMS)) ||
		!raft_quorum_confirms(&leader->quorum, &client->follower_id, 1))
		return;
	waiter->arrived_us = local_now(leader);
	waiter->floor = client->follower_floor;
	confirm(leader, waiter);
}

void
terms_event(const Event *e)
{
	Node *n = &W.node[e->slot];

	if (!n->up || n->boot != e->boot)
		return;
	if (n->pause == NODE_STOPPED)
		push_aux((n->stopped_until > W.now ? n->stopped_until : W.now) + 1, e->kind, e->slot, e->number,
				 e->aux);
	else if (e->kind == EV_QUESTION)
		take_question(n, &W.node[e->aux], e->number);
	else if (e->kind == EV_TERM_SHOWN)
		take_answer(n, e->aux, e->number);
	else
		take_follower_question(n, e->number);
}

void
terms_check_elected(uint64_t term)
{
	for (const Node *old = W.node; old < W.node + SLOTS; old++) {
		uint64_t id[SLOTS];
		int count = 0;

		if (!old->up || !old->gate || old->raft.vote.term >= term)
			continue;
		for (const Node *voter = W.node; voter < W.node + SLOTS; voter++)
			if (shows_term(voter, old->quorum.term))
				id[count++] = voter->id;
		if (old->heard_us == UINT64_MAX || raft_quorum_confirms(&old->quorum, id, count))
			sim_fail("elected while an earlier leader can read", "term %llu, node %d leads in term %llu",
					 (unsigned long long) term, old->slot, (unsigned long long) old->quorum.term);
	}
}
