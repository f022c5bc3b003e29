/* test_discard.c - stories: when a follower may discard its data to make room for the leader's tables (rule C18). */
#include "trace.h"

static bool is_ordered;

static bool
may_discard(int id, uint64_t reached, uint64_t of_1, uint64_t of_2, uint64_t of_3, uint64_t of_4)
{
	const RaftReport reports[] = { { 1, of_1 }, { 2, of_2 }, { 3, of_3 }, { 4, of_4 } };

	return raft_may_discard(node(id), reached, reports, 4, is_ordered);
}

static void
the_others_must_be_a_majority(void)
{
	nodes(3, 1);
	isolate(4); /* so it stays a learner */
	elect(1);
	CHECK(may_discard(3, AT(5), AT(9), AT(9), 0, 0));
	story_says("neither its own report nor that of a learner replaces a voter's");
	CHECK(!may_discard(3, AT(5), AT(9), 0, AT(9), AT(9)));
	story_says("a leader keeps its data");
	CHECK(!may_discard(1, AT(5), 0, AT(9), AT(9), 0));
}

static void
one_of_two_voters_keeps_its_data(void)
{
	nodes(2, 0);
	elect(1);
	CHECK(!may_discard(2, AT(5), AT(9), 0, 0, 0));
}

/* A large write has filled both disks at the same position, and each still has the other's last healthy report. */
static void
two_followers_do_not_count_on_each_other(void)
{
	nodes(3, 0);
	elect(1);
	CHECK(!may_discard(2, AT(5), AT(9), 0, AT(5), 0) && !may_discard(3, AT(5), AT(9), AT(5), 0, 0));
}

static bool
may_discard_on_order(int id, uint64_t of_1, uint64_t of_2, uint64_t of_3)
{
	bool may;

	is_ordered = true;
	may = may_discard(id, AT(5), of_1, of_2, of_3, 0);
	is_ordered = false;
	return may;
}

static void
demote(int id)
{
	RaftConfig c = node(1)->config;

	c.member[id - 1].voter = false;
	c.member[id - 1].standby = true;
	CHECK(c.member[id - 1].id == (uint64_t) id && propose(1, &c) == RAFT_ACCEPTED);
	pass(HEARTBEAT);
}

static void
a_standby_waits_for_an_order(void)
{
	nodes(4, 0);
	elect(1);
	pass(HEARTBEAT);
	CHECK(may_discard(4, AT(5), AT(9), AT(9), AT(9), 0) && !raft_discard_needs_order(node(4)));
	demote(4);
	CHECK(!may_discard(4, AT(5), AT(9), AT(9), AT(9), 0) && raft_discard_needs_order(node(4)));
	CHECK(may_discard_on_order(4, AT(9), AT(9), 0));
	story_says("an order does not replace the majority");
	CHECK(!may_discard_on_order(4, AT(9), 0, 0) && !may_discard_on_order(3, AT(9), 0, 0));
}

static void
a_standby_may_not_have_the_record_that_says_so(void)
{
	RaftMsg m;

	nodes(4, 0);
	elect(1);
	pass(HEARTBEAT);
	isolate(4);
	demote(4);
	m = *last_sent(RAFT_APPEND, 1, 4);
	m.pos = m.end = m.pos_term = 0;
	give(&m);
	CHECK(raft_is_voter(&node(4)->config, 4) && !may_discard(4, AT(5), AT(9), AT(9), AT(9), 0));
}

static void
one_voter_with_learners(int learners)
{
	nodes(1, learners);
	isolate(1);
	tick(1);
	node(1)->retry_us = UINT64_MAX; /* so they stay learners */
	rejoin(1);
	pass(2 * HEARTBEAT);
}

static void
two_other_copies_stay(void)
{
	one_voter_with_learners(1);
	CHECK(node(2)->leader == 1 && !raft_is_voter(&node(2)->config, 2));
	CHECK(!may_discard(2, AT(5), AT(9), 0, 0, 0) && raft_discard_needs_order(node(2)));
	CHECK(may_discard_on_order(2, AT(9), 0, 0));
	story_says("another learner counts as a copy, but only while it is further");
	one_voter_with_learners(2);
	CHECK(may_discard(2, AT(5), AT(9), 0, AT(9), 0) && !may_discard(2, AT(5), AT(9), 0, AT(5), 0));
}

static const Story stories[] = {
	{ "a standby waits for an order", a_standby_waits_for_an_order, { BUG_STANDBY_DISCARDS } },
	{ "a standby may not have the record that says so",
	  a_standby_may_not_have_the_record_that_says_so,
	  { BUG_STANDBY_DISCARDS } },
	{ "two other copies stay", two_other_copies_stay, { BUG_DISCARD_LEAVES_ONE_COPY } },
	{ "the others must be a majority", the_others_must_be_a_majority, { BUG_DISCARD_COUNTS_ITSELF } },
	{ "one of two voters keeps its data", one_of_two_voters_keeps_its_data, { BUG_DISCARD_COUNTS_ITSELF } },
	{ "two followers do not count on each other",
	  two_followers_do_not_count_on_each_other,
	  { BUG_DISCARD_ON_OLD_REPORT } },
};

int
main(void)
{
	return STORIES_RUN(stories);
}
