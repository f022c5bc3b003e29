/*
 * level.c - releases of kvd in one cluster: nodes are upgraded one by one, some go back, and the leader raises the
 * feature level when all members know it (storage/level.h, rule C10).
 *
 * Levels here are 0 (the first) and 1. The program of a node may change whenever it starts, until its control file has
 * level 1. Half of the seeds know no upgrades; chance is level.c's own, so that nothing else changes them.
 */
#include "sim.h"

static Chance chance;

void
level_begin(uint64_t seed)
{
	chance.s = hash_mix(seed ^ UINT64_C(0x6c6576656c));
	W.upgrades = below(&chance, 2) == 0;
	W.way_back = below(&chance, 2) == 0;
	for (int i = 0; i < SLOTS; i++)
		W.node[i].newer = W.upgrades && below(&chance, 3) == 0;
}

void
level_start(Node *n)
{
	Disk *d = &n->disk;

	if (d->tables.level > d->control) /* tables that came from another node */
		d->control = d->tables.level;
	if (d->control > 0)
		n->newer = true; /* the first release refuses the directory */
	else if (W.upgrades && below(&chance, 3) == 0)
		n->newer = !n->newer || !W.way_back;
}

/* The control file first. False: the node crashed meanwhile. */
static bool
raise_control(Node *n, uint8_t level)
{
	if (level <= n->disk.control || HBUG(LEVEL_AFTER_LOG))
		return true;
	n->disk.control = level;
	return !node_crash_point(n);
}

bool
level_accept(Node *n, const uint32_t *rec, uint32_t count)
{
	for (uint32_t i = 0; i < count; i++) {
		const Rec *r = &W.rec[rec[i]];

		if (r->kind != REC_CONFIG || r->level <= n->disk.control)
			continue;
		if (!n->newer && !W.way_back)
			sim_fail("level: known to all members", "node %d is of the first release", n->slot);
		if (!n->newer) { /* somebody went back at the wrong moment: the node stops and says what it needs */
			TRACE("%d is too old for its cluster", n->slot);
			n->newer = true;
			node_stop(n, false);
			push(W.now + random_time(ELECTION_US), EV_START, n->slot, 0);
			return false;
		}
		if (!raise_control(n, r->level))
			return false;
	}
	return true;
}

/* Do all members know it, as they said when they were connected? */
static bool
known_to_all(const Node *n)
{
	const RaftConfig *c = &n->raft.config;

	for (int i = 0; i < c->n; i++) {
		const RaftPeer *p = raft_peer(&n->raft, c->member[i].id);
		int slot = (int) (c->member[i].id % SLOTS);

		if (c->member[i].id == n->id || (HBUG(LEVEL_NOT_ALL) && (p == NULL || !p->up)))
			continue;
		if (p == NULL || !p->up || n->knows[slot] != c->member[i].id)
			return false;
	}
	return c->n > 0;
}

void
level_turn(Node *n)
{
	RaftConfig same = n->raft.config;
	RaftEvent e = { .kind = RAFT_EV_PROPOSE, .config = &same };

	if (!n->up || n->raft.role != RAFT_LEADER || !n->newer || W.rec[n->log[n->last]].allowed > 0 ||
		below(&chance, 16) != 0 || !known_to_all(n))
		return;
	W.raising = true;
	host_event(n, &e);
	W.raising = false;
}

bool
level_of_config(Node *n, uint8_t *level)
{
	*level = W.raising ? 1 : W.rec[n->log[n->last]].allowed;
	W.raising = false;
	return raise_control(n, *level);
}

bool
level_lets_join(const Node *leader, const Node *n)
{
	return n->newer || W.rec[leader->log[leader->last]].allowed == 0;
}

uint8_t
level_of_write(Node *n)
{
	uint8_t level = n->state.level;

	if (HBUG(LEVEL_UNCOMMITTED) && W.rec[n->log[n->last]].allowed > n->used)
		n->used = W.rec[n->log[n->last]].allowed;
	if (HBUG(LEVEL_UNCOMMITTED))
		level = n->used;
	return below(&chance, 2) == 0 ? level : 0;
}

void
level_check(const Node *n, uint32_t rec)
{
	const Rec *r = &W.rec[rec];

	if (r->level > r->allowed)
		sim_fail("level: used before the cluster has it", "node %d, record at %llu", n->slot,
				 (unsigned long long) r->start);
	if (r->level > n->disk.control)
		sim_fail("level: in the log before the control file", "node %d, record at %llu", n->slot,
				 (unsigned long long) r->start);
}
