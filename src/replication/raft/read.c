/*
 * read.c - reads without a log entry: ReadIndex (thesis 6.4; rules R2, R4).
 *
 * A later leader needs the votes of a majority. So if a majority shows this leader's term after a read has arrived, no
 * later leader was elected before that read. There are two ways to find that out, and no clock counts in either.
 *
 * In a *round*, each APPEND carries a stamp, and its answer carries it back. A round is stamped one microsecond after
 * the event, so only answers to later messages confirm it. It goes to as many voters as a majority needs, the quickest
 * ones, and to the others only if those are late.
 *
 * Or another process of the leader asks other processes of the voters for the term that raft_quorum() has published.
 */
#include "bug.h"
#include "raft_internal.h"

static uint64_t
echoed(const RaftPeer *p)
{
	return p->echo_us;
}

uint64_t
raft_heard_us(const Raft *r)
{
	uint64_t since;

	if (!raft_own_committed(r))
		return 0;
	if (raft_only_voter(r))
		return r->config_pending ? 0 : UINT64_MAX; /* G7: ends before it may become one of two */
	since = raft_majority_of(r, echoed, UINT64_MAX);
	return since == UINT64_MAX ? 0 : since;
}

/* How many other voters make a majority. A leader that removes itself does not count. */
static int
others_needed(const Raft *r)
{
	return raft_voters(&r->config) / 2 + (!raft_is_voter(&r->config, r->self) && !BUG(REMOVED_LEADER_READS));
}

void
raft_quorum(const Raft *r, RaftQuorum *out)
{
	*out = (RaftQuorum){ .term = r->vote.recovering && !BUG(RECOVERING_SHOWS_TERM) ? 0 : r->vote.term };
	if (!raft_own_committed(r))
		return;
	for (int i = 0; i < r->npeers; i++)
		if (raft_is_voter(&r->config, r->peer[i].id) || BUG(LEARNER_CONFIRMS))
			out->voter[out->n++] = r->peer[i].id;
	out->need = (uint64_t) others_needed(r);
}

bool
raft_quorum_confirms(const RaftQuorum *q, const uint64_t *id, int n)
{
	uint64_t voters = 0;

	for (int i = 0; i < n; i++)
		for (uint64_t k = 0; k < q->n; k++)
			voters += q->voter[k] == id[i];
	return q->need != 0 && voters >= (BUG(ONE_TERM_CONFIRMS) ? 1 : q->need);
}

uint64_t
raft_serve_from(const Raft *r)
{
	return r->role == RAFT_LEADER && r->term_end != 0 ? r->term_end : UINT64_MAX;
}

/* The connected voter that has answered most quickly, of those that get no message in this step yet. */
static RaftPeer *
quickest_unasked(Raft *r)
{
	RaftPeer *best = NULL;

	for (RaftPeer *p = r->peer; p < r->peer + r->npeers; p++)
		if (p->up && !p->poke && raft_is_voter(&r->config, p->id) &&
			(best == NULL || p->delay_us < best->delay_us))
			best = p;
	return best;
}

static void
begin_round(Step *s)
{
	Raft *r = s->r;
	RaftPeer *p;

	r->read_round_us = s->now + 1;
	r->ask_all_us = r->read_round_us + r->timing.commit_delay_us;
	for (int n = others_needed(r); n > 0 && (p = quickest_unasked(r)) != NULL; n--)
		p->poke = true;
}

/* The voters that have let the round wait are the last choice for the next one, until they answer. */
static void
ask_all(Raft *r)
{
	r->ask_all_us = 0;
	for (RaftPeer *p = r->peer; p < r->peer + r->npeers && !BUG(ROUND_NEVER_WIDENS); p++) {
		if (p->echo_us >= r->read_round_us || !raft_is_voter(&r->config, p->id))
			continue;
		if (p->sent_us + 1 >= r->read_round_us)
			p->delay_us = UINT64_MAX;
		p->poke = true;
	}
}

void
raft_on_read(Step *s)
{
	Raft *r = s->r;

	if (r->role != RAFT_LEADER)
		return;
	r->read_us = s->now;
	if (r->read_round_us == 0)
		begin_round(s);
}

void
raft_answer_reads(Step *s)
{
	Raft *r = s->r;
	uint64_t until;

	if (r->ask_all_us != 0 && s->now >= r->ask_all_us)
		ask_all(r);
	if (r->read_us == 0 || (!raft_own_committed(r) && !BUG(READ_BEFORE_TERM_COMMIT)))
		return;
	until = raft_majority_of(r, echoed, s->now + 1);
	if (until < r->read_round_us && !BUG(READ_INDEX_REUSED))
		return;
	if (BUG(READ_INDEX_REUSED))
		until = r->read_us + 1;
	s->out->reads_moved = true;
	s->out->reads_until_us = until;
	s->out->reads_index = r->commit;
	r->read_round_us = r->ask_all_us = 0;
	if (r->read_us < until)
		r->read_us = 0;
	else
		begin_round(s); /* for those that came while it was under way */
}
