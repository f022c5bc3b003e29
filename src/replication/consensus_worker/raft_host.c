/*
 * raft_host.c - events go to raft, and what raft answers is done (actions.c) before the next event.
 *
 * The Raft code is a state machine without clocks, files or sockets, so that a simulator can drive it. This file drives
 * it in the server. While the node catches up, the fetcher process also appends to the log. Raft is told of each such
 * *piece* before the next event, so that its view of the log is true.
 *
 * Consensus worker only. An action may itself be news for raft, e.g. "the TERM record is in the log". Raft is told that
 * before anything else: the next event could depose this leader.
 */
#include <string.h>

#include "consensus_internal.h"
#include "ipc/lwlock.h"

/* Raft's answer to the last RAFT_EV_PROPOSE or RAFT_EV_TRANSFER. */
static RaftProposal answered;

static void
one_event(RaftEvent *e, Slice bytes, const MembershipAt *incoming)
{
	static RaftOut out;

	e->now_us = now_us();
	raft_step(&cons.raft, e, &out);
	if (out.proposal != RAFT_NO_ANSWER)
		answered = out.proposal;
	actions_carry_out(e, &out, bytes);
	if (out.reads_moved)
		read_rounds_confirm(out.reads_until_us, out.reads_index);
	configuration_follow(incoming);
}

/* Tells Raft of the log that the fetcher has appended. Raft has to know of it before anything else changes the log. */
static void
take_piece(void)
{
	FetchPiece p;
	RaftAppend a = { 0 };
	RaftEvent e = { .kind = RAFT_EV_FETCHED, .append = &a };
	MembershipAt incoming = { 0 };

	if (!fetch_piece(&p))
		return;
	a.head.pos = p.pos;
	/* Only committed log is fetched. */
	a.head.end = a.head.commit = p.end;
	a.nterms = p.nterms;
	memcpy(a.terms, p.terms, p.nterms * sizeof a.terms[0]);
	if (p.has_config) {
		incoming = (MembershipAt){ p.config, p.config_start, p.config_end };
		a.has_config = true;
		a.config = raft_config_of(&incoming);
	}
	one_event(&e, slice_of(NULL, 0), p.has_config ? &incoming : NULL);
	fetch_taken();
}

static void
tell_results(void)
{
	RaftEvent e;
	MembershipAt config;

	while (actions_result(&e, &config)) {
		bool has_config = e.kind == RAFT_EV_CONFIG_APPENDED;
		RaftConfig c;

		if (has_config) {
			c = raft_config_of(&config);
			e.config = &c;
		}
		one_event(&e, slice_of(NULL, 0), has_config ? &config : NULL);
	}
}

static void
event_and_results(RaftEvent *e, Slice bytes, const MembershipAt *incoming)
{
	one_event(e, bytes, incoming);
	tell_results();
}

bool
consensus_retry_term(void)
{
	if (!cons.term_wanted || cons.raft.role != RAFT_LEADER)
		return true;
	if (!actions_begin_term())
		return false;
	tell_results();
	return true;
}

void
consensus_event(RaftEvent *e, Slice bytes, const MembershipAt *incoming)
{
	FetchPiece p;

	if (!fetch_active() && !fetch_piece(&p)) {
		event_and_results(e, bytes, incoming);
		return;
	}
	/* The fetcher appends under this lock. While it is held, the log stays as raft knows it. */
	lwlock_acquire(LWLOCK_WAL_APPEND, 0);
	take_piece();
	event_and_results(e, bytes, incoming);
	lwlock_release(LWLOCK_WAL_APPEND, 0);
}

void
consensus_tell(RaftEventKind kind, uint64_t id, uint64_t pos, uint64_t end)
{
	RaftEvent e = { .kind = kind, .id = id, .pos = pos, .end = end };

	consensus_event(&e, slice_of(NULL, 0), NULL);
}

static Status
proposal_status(RaftProposal p)
{
	if (p == RAFT_ACCEPTED)
		return ST_OK;
	return status_fail(p == RAFT_NOT_LEADER ? ST_NOT_LEADER : ST_BAD_REQUEST, "%s", raft_proposal_text(p));
}

Status
consensus_propose(const Membership *m)
{
	MembershipAt next = { .members = *m };
	RaftConfig c = raft_config_of(&next);
	RaftEvent e = { .kind = RAFT_EV_PROPOSE, .config = &c };

	cons.proposed = *m;
	answered = RAFT_NO_ANSWER;
	consensus_event(&e, slice_of(NULL, 0), NULL);
	/* The proposal's addresses may be outdated by the time Raft proposes a change by itself. */
	cons.proposed.n = 0;
	return proposal_status(answered);
}

Status
consensus_transfer(uint64_t to)
{
	answered = RAFT_NO_ANSWER;
	consensus_tell(RAFT_EV_TRANSFER, to != 0 ? to : health_successor(), 0, 0);
	return proposal_status(answered);
}

RaftProposal
consensus_would(RaftEventKind kind, const RaftConfig *config, uint64_t id)
{
	static Raft copy;
	static RaftOut out;
	RaftEvent e = { .kind = kind, .now_us = now_us(), .config = config, .id = id };

	copy = cons.raft;
	raft_step(&copy, &e, &out);
	return out.proposal;
}
