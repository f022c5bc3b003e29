/* test_read.c - stories: the terms that confirm a read (R2), and rounds (R4). */
#include <stddef.h>

#include "trace.h"

/* Do the terms that these nodes show now confirm a read at the leader? The list ends with 0. */
static bool
confirmed_by(int leader, const int *others)
{
	RaftQuorum own, other;
	uint64_t id[NODES];
	int n = 0;

	raft_quorum(node(leader), &own);
	for (; *others != 0; others++) {
		raft_quorum(node(*others), &other);
		if (other.term == own.term)
			id[n++] = (uint64_t) *others;
	}
	return raft_quorum_confirms(&own, id, n);
}
#define CONFIRMED_BY(leader, ...) confirmed_by(leader, (const int[]){ __VA_ARGS__, 0 })

static void
a_majority_is_heard_when_it_was_asked(void)
{
	uint64_t asked;

	nodes(3, 0);
	elect(1);
	pass(ELECTION);
	asked = raft_deadline_us(node(1));
	wait_blind(asked - now_us());
	hold(RAFT_APPEND_REPLY);
	tick(1);
	settle();
	wait_blind(HEARTBEAT / 2);
	release();
	settle();
	CHECK(raft_heard_us(node(1)) == asked);
	CHECK(raft_heard_us(node(2)) == 0);
}

static void
a_minority_confirms_nothing(void)
{
	nodes(5, 0);
	elect(1);
	pass(ELECTION);
	CHECK(!CONFIRMED_BY(1, 2) && CONFIRMED_BY(1, 2, 5) && !CONFIRMED_BY(2, 3, 4, 5));
	for (int id = 3; id <= 5; id++)
		isolate(id);
	ask_to_read(1);
	pass(5 * HEARTBEAT);
	CHECK(leads(1) && reads_until(1) == 0);
}

static void
the_voters_of_a_successor_show_its_term(void)
{
	nodes(3, 0);
	elect(1);
	pass(ELECTION);
	CHECK(CONFIRMED_BY(1, 2) && CONFIRMED_BY(1, 3));
	isolate(1);
	elect(2);
	CHECK(leads(1) && !CONFIRMED_BY(1, 2, 3));
}

static void
a_damaged_node_shows_no_term(void)
{
	nodes(3, 0);
	elect(1);
	write_records(1, 2);
	isolate(2);
	crash(2);
	restart_damaged(2, AT(1));
	CHECK(term(2) == term(1) && !CONFIRMED_BY(1, 2));
}

static void
a_leader_that_removes_itself_needs_a_majority_of_the_others(void)
{
	RaftConfig c;

	nodes(3, 0);
	elect(1);
	pass(HEARTBEAT);
	slow_disk(2);
	c = without(1, 1);
	CHECK(propose(1, &c) == RAFT_ACCEPTED && leads(1));
	CHECK(!CONFIRMED_BY(1, 3) && CONFIRMED_BY(1, 2, 3));
}

static void
no_read_before_a_commit_of_the_own_term(void)
{
	nodes(3, 0);
	elect(1);
	isolate(1);
	slow_disk(2);
	slow_disk(3);
	elect(2);
	pass(HEARTBEAT);
	CHECK(leads(2) && node(2)->commit < AT(2) && raft_heard_us(node(2)) == 0 && !CONFIRMED_BY(2, 3));
	ask_to_read(2);
	pass(COMMIT_DELAY + MS);
	CHECK(reads_until(2) == 0);
	sync_disk(3);
	CHECK(node(2)->commit < AT(2));
	sync_disk(2);
	CHECK(node(2)->commit == AT(2) && CONFIRMED_BY(2, 3));
	CHECK(reads_until(2) > 0 && reads_index(2) == AT(2));
}

static int
appends_to_all(void)
{
	int sum = 0;

	for (int id = 2; id <= NODES; id++)
		sum += sent_count(RAFT_APPEND, 1, id);
	return sum;
}

/* Reads at node 1, and returns how many messages that takes. Only so much time passes that no heartbeat is due. */
static int
messages_for_a_read(uint64_t wait_us)
{
	int before = appends_to_all();
	uint64_t asked;

	wait_blind(MS / 10);
	asked = now_us();
	ask_to_read(1);
	settle();
	pass(wait_us);
	CHECK(reads_until(1) > asked);
	return appends_to_all() - before;
}

static void
a_round_asks_only_a_majority(void)
{
	nodes(5, 1);
	elect(1);
	pass(ELECTION + HEARTBEAT / 10);
	CHECK(messages_for_a_read(0) == raft_voters(&node(1)->config) / 2);
	CHECK(messages_for_a_read(2 * COMMIT_DELAY) == raft_voters(&node(1)->config) / 2);
}

static void
a_silent_voter_delays_one_round(void)
{
	nodes(3, 0);
	elect(1);
	pass(ELECTION + HEARTBEAT / 10);
	cut_one_way(2, 1);
	CHECK(messages_for_a_read(COMMIT_DELAY + MS) == 3);
	CHECK(messages_for_a_read(0) == 1);
}

static void
a_read_waits_for_a_round_of_its_own(void)
{
	uint64_t first, second;

	nodes(3, 0);
	elect(1);
	pass(ELECTION);
	hold(RAFT_APPEND_REPLY);
	pass(HEARTBEAT + MS); /* a round is under way */
	wait_blind(MS);
	first = now_us();
	ask_to_read(1);
	wait_blind(MS);
	second = now_us();
	ask_to_read(1); /* too late for the round of the first */
	settle();
	release();
	hold(RAFT_APPEND_REPLY);
	settle();
	CHECK(reads_until(1) > first && reads_until(1) <= second);
	CHECK(reads_index(1) == node(1)->commit);
	release();
	settle();
	CHECK(reads_until(1) > second);
}

static void
an_answer_to_an_earlier_round_confirms_nothing(void)
{
	RaftMsg m;

	nodes(3, 0);
	elect(1);
	pass(ELECTION);
	m = message(RAFT_APPEND_REPLY, 2, 1, 1); /* to a heartbeat of before the read */
	m.pos = m.end = AT(1);
	wait_blind(MS);
	isolate(1);
	ask_to_read(1);
	give(&m);
	CHECK(reads_until(1) == 0);
	m.stamp_us = now_us() + 1;
	give(&m);
	CHECK(reads_until(1) > now_us());
}

static void
many_reads_share_a_round(void)
{
	int before;

	nodes(3, 0);
	elect(1);
	pass(ELECTION);
	before = sent_count(RAFT_APPEND, 1, 2);
	for (int i = 0; i < 1000; i++) {
		ask_to_read(1);
		wait_blind(1);
	}
	settle();
	CHECK(sent_count(RAFT_APPEND, 1, 2) - before <= 3 && reads_until(1) >= now_us());
}

static void
a_deposed_leader_confirms_nothing(void)
{
	nodes(3, 0);
	elect(1);
	pass(ELECTION);
	isolate(1);
	elect(2);
	write_records(2, 1);
	ask_to_read(1);
	rejoin(1);
	settle();
	pass(2 * HEARTBEAT);
	CHECK(reads_until(1) == 0 && raft_heard_us(node(1)) == 0 && !leads(1));
	ask_to_read(1);
	settle();
	CHECK(reads_until(1) == 0 && raft_serve_from(node(1)) == UINT64_MAX);
}

static void
alone_reads_need_nobody(void)
{
	nodes(1, 0);
	tick(1);
	ask_to_read(1);
	CHECK(reads_until(1) > now_us() && reads_index(1) == AT(1));
}

static void
learners_confirm_nothing(void)
{
	uint64_t heard;

	nodes(3, 2);
	crash(4);
	crash(5);
	elect(1);
	isolate(1);
	heard = raft_heard_us(node(1));
	wait_blind(HEARTBEAT);
	for (int id = 4; id <= 5; id++) {
		RaftMsg m = message(RAFT_APPEND_REPLY, id, 1, 1);

		give(&m);
	}
	CHECK(heard != 0 && raft_heard_us(node(1)) == heard);
	story_says("nor do their terms");
	{
		RaftQuorum q;

		raft_quorum(node(1), &q);
		CHECK(!raft_quorum_confirms(&q, (const uint64_t[]){ 4, 5 }, 2));
	}
}

static const Story stories[] = {
	{ "a majority is heard when it was asked", a_majority_is_heard_when_it_was_asked, { BUG_ECHO_FROM_RECEIVE } },
	{ "a minority confirms nothing",
	  a_minority_confirms_nothing,
	  { BUG_MAJORITY_OFF_BY_ONE, BUG_ONE_TERM_CONFIRMS } },
	{ "the voters of a successor show its term", the_voters_of_a_successor_show_its_term, { BUG_NONE } },
	{ "a damaged node shows no term", a_damaged_node_shows_no_term, { BUG_RECOVERING_SHOWS_TERM } },
	{ "a leader that removes itself needs a majority of the others",
	  a_leader_that_removes_itself_needs_a_majority_of_the_others,
	  { BUG_REMOVED_LEADER_READS } },
	{ "no read before a commit of the own term",
	  no_read_before_a_commit_of_the_own_term,
	  { BUG_READ_BEFORE_TERM_COMMIT } },
	{ "a round asks only a majority", a_round_asks_only_a_majority, { BUG_NONE } },
	{ "a silent voter delays one round", a_silent_voter_delays_one_round, { BUG_ROUND_NEVER_WIDENS } },
	{ "a read waits for a round of its own", a_read_waits_for_a_round_of_its_own, { BUG_READ_INDEX_REUSED } },
	{ "an answer to an earlier round confirms nothing",
	  an_answer_to_an_earlier_round_confirms_nothing,
	  { BUG_READ_INDEX_REUSED } },
	{ "many reads share a round", many_reads_share_a_round, { BUG_NONE } },
	{ "a deposed leader confirms nothing", a_deposed_leader_confirms_nothing, { BUG_NONE } },
	{ "alone reads need nobody", alone_reads_need_nobody, { BUG_NONE } },
	{ "learners confirm nothing", learners_confirm_nothing, { BUG_LEARNER_COUNTS, BUG_LEARNER_CONFIRMS } },
};

int
main(void)
{
	return STORIES_RUN(stories);
}
