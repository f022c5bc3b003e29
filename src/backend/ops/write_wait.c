/*
 * write_wait.c - waits for the outcome of a client's record, also after this node has lost its lead. A backend.
 *
 * A deposed leader does not know whether the records at the end of its log will be committed. But it knows the
 * position and the term of each, and as a follower it gets the log of the next leader. So it only has to wait, and
 * nothing more is logged (rule G9). A record that was dropped has done nothing, and ends in NOT_LEADER like one that
 * the log has refused.
 *
 * Only protocols whose clients cannot find the outcome by themselves ask for this wait (Client.leader_wait). libkv and
 * a node that forwards are quicker if they give up here, and ask the next leader.
 */
#include "common/config.h"
#include "common/integer.h"
#include "ipc/childsig.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "replication/leaderless.h"

/* The interval of polls for a record's fate. Nothing signals that a shorter log of a later term is committed. */
#define LOOK_MS 20

static bool
awaits_next_leader(const Client *c, const RecordId *r)
{
	return c->leader_wait.limit_ms != 0 && r->end != 0 && wal_generation() != r->generation;
}

/*
 * Should the client stop waiting for the next leader? All records of one generation share the time limit. A backend
 * that sleeps must not hold up a stop for long.
 */
static bool
has_waited_enough(Client *c, const RecordId *r, uint64_t deadline_ns)
{
	LeaderWait *w = &c->leader_wait;
	uint64_t now_ns = clock_mono_ns(), limit_ms = (uint64_t) w->limit_ms;

	if (w->since_ns == 0 || w->generation != r->generation) {
		w->since_ns = now_ns;
		w->generation = r->generation;
	}
	if (child_stop && !c->pooled)
		limit_ms = min_u64(limit_ms, (uint64_t) config.election_timeout);
	if (w->keeps_deadline && deadline_ns != 0 && now_ns >= deadline_ns)
		return true;
	return now_ns >= w->since_ns + limit_ms * MS_NS || leaderless_is_removed();
}

/* Sets *outcome once the record's fate is known or the time is up. Returns false if the client should keep waiting. */
static bool
poll_next_leader(Client *c, const RecordId *r, uint64_t deadline_ns, Status *outcome)
{
	RecordFate fate = kvstore_fate(r);

	if (fate != FATE_OPEN) {
		*outcome = fate == FATE_APPLIED ? ST_OK : replstate_not_leader();
		return true;
	}
	if (!has_waited_enough(c, r, deadline_ns))
		return false;
	c->leader_wait.timed_out = true;
	*outcome = status_fail(ST_OUTCOME_UNKNOWN, "leadership changed while the write was under way, and this "
											   "node has not heard from the next leader in time");
	return true;
}

Status
write_sleep_for_outcome(Client *c, const RecordId *r, uint64_t deadline_ns)
{
	Status st = awaits_next_leader(c, r) ? ST_OUTCOME_UNKNOWN : kvstore_await(r, ACK_QUORUM, deadline_ns);

	if (st == ST_OK || !awaits_next_leader(c, r))
		return st;
	while (!poll_next_leader(c, r, deadline_ns, &st))
		/* This call only sleeps. The next poll finds the outcome. */
		(void) !kvstore_wait_applied(max_u64(r->end - 1, kvstore_applied()), LOOK_MS);
	return st;
}

bool
write_poll_outcome(Client *c, const RecordId *r, uint64_t *deadline_ns, uint64_t *again_ns, Status *outcome)
{
	bool has_ended = !awaits_next_leader(c, r) && kvstore_poll(r, deadline_ns, outcome);

	if (has_ended && *outcome == ST_OK)
		return true;
	*again_ns = *deadline_ns;
	/* Ask again, because the gate may have closed only during kvstore_poll(). */
	if (awaits_next_leader(c, r)) {
		has_ended = poll_next_leader(c, r, *deadline_ns, outcome);
		*again_ns = clock_mono_ns() + LOOK_MS * MS_NS;
	}
	if (has_ended || !c->is_dismissed)
		return has_ended;
	*outcome =
		status_fail(ST_OUTCOME_UNKNOWN, "the server closes this connection before the write is committed");
	return true;
}
