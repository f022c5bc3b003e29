/*
 * discard.c - followers run out of space, and discard their data when the core allows it (rule C18).
 *
 * Several may run out at once. The members' reports never expire here, so the rule has to hold with reports of any age.
 * This file has its own random numbers, so the seeds in which all disks are large enough are not affected by it.
 */
#include <string.h>

#include "sim.h"

#define SEEDS_APART 4 /* one seed of so many has small disks */

static Chance chance;
static uint32_t shortage_ppm;

void
discard_begin(uint64_t seed)
{
	chance.s = hash_mix(seed ^ UINT64_C(0x7370616365));
	shortage_ppm = 10000 + below(&chance, 200000);
	W.discards = 0;
	if (seed % SEEDS_APART != SEEDS_APART - 1)
		return;
	push(ELECTION_US, EV_SPACE, 0, 0);
	if (below(&chance, 2) == 0) { /* then the rule alone has to protect the majority */
		W.p.weight[FAULT_DAMAGE] = W.p.weight[FAULT_WIPE] = 0;
		W.p.operator_us = UINT32_MAX;
	}
}

static void
report_health(Node *n)
{
	uint64_t durable = W.rec[n->log[n->synced]].end;

	if (n->lacks_space || n->raft.vote.recovering || n->raft.leader == 0)
		return;
	if (durable > n->reached)
		n->reached = durable;
	for (int i = 0; i < SLOTS; i++)
		if (W.node[i].up && net_reachable(n->slot, i) && below(&chance, 2) == 0)
			W.node[i].report[n->slot] = (RaftReport){ n->id, durable };
}

/* No rule of a single node can allow for disks that fail, or for members that change, at the same time. */
static bool
has_only_discards(void)
{
	for (int i = 0; i < SLOTS; i++)
		if (W.node[i].damaged && !W.node[i].disk.discard_wanted && !W.node[i].disk.discarded)
			return false;
	return W.damages == 0 && W.wipes == 0 && W.changes == 0;
}

static void
decide(Node *n)
{
	const RaftConfig *c = &n->raft.config;
	bool is_ordered = below(&chance, 2) == 0; /* an order must not endanger the majority either */

	if (!raft_may_discard(&n->raft, n->reached, n->report, SLOTS, is_ordered) ||
		(!has_only_discards() && !operator_may_lose(n)))
		return;
	TRACE("%d will DISCARD its data", n->slot);
	W.discards++;
	n->disk.members = *c;
	n->disk.members.start = n->disk.members.end = 0;
	n->disk.discard_wanted = n->damaged = true;
	n->ack_term = n->ack_pos = 0;
	if (has_only_discards() && 2 * operator_lost(c) >= raft_voters(c))
		sim_fail("a majority keeps its data", "node %d: %d of %d voters have none", n->slot, operator_lost(c),
				 raft_voters(c));
	node_stop(n, below(&chance, 2) == 0);
	push(W.now + random_time(ELECTION_US / 2), EV_START, n->slot, 0);
}

void
discard_event(void)
{
	if (W.phase != SAFETY)
		return;
	push(W.now + 1 + below(&chance, ELECTION_US), EV_SPACE, 0, 0);
	for (Node *n = W.node; n < W.node + SLOTS; n++) {
		if (!n->up || n->pause != RUNS)
			continue;
		report_health(n);
		if (!perhaps(&chance, shortage_ppm)) {
			if (n->lacks_space)
				decide(n);
			continue;
		}
		n->lacks_space = !n->lacks_space;
		if (n->lacks_space && log_end(n) > n->reached)
			n->reached = log_end(n);
	}
}

static bool
crashes(Node *n)
{
	if (W.phase != SAFETY || below(&chance, 4) != 0)
		return false;
	TRACE("%d crashes while it discards its data", n->slot);
	push(W.now + random_time(ELECTION_US), EV_START, n->slot, 0);
	return true;
}

bool
discard_at_start(Node *n)
{
	Disk *d = &n->disk;

	n->lacks_space = false;
	memset(n->report, 0, sizeof n->report);
	if (!d->discard_wanted)
		return true;
	if (!HBUG(DISCARD_BEFORE_VOTE))
		d->vote.recovering = d->vote_synced.recovering = true;
	if (crashes(n))
		return false;
	d->nimage = d->nops = d->floor = 0;
	d->mark = d->mark_commit = FIRST_POS;
	if (crashes(n))
		return false;
	d->tables = (State){ 0 };
	d->discard_wanted = false;
	d->discarded = true;
	if (crashes(n))
		return false;
	if (HBUG(DISCARD_BEFORE_VOTE))
		d->vote.recovering = d->vote_synced.recovering = true;
	return true;
}
