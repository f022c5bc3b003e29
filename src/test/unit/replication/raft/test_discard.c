/* test_discard.c - stories: when a follower may discard its data to make room for the leader's tables (rule C18). */
#include "trace.h"

static bool
may_discard(int id, uint64_t reached, uint64_t of_1, uint64_t of_2, uint64_t of_3, uint64_t of_4)
{
	const RaftReport reports[] = { { 1, of_1 }, { 2, of_2 }, { 3, of_3 }, { 4, of_4 } };

	return raft_may_discard(node(id), reached, reports, 4);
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

static const Story stories[] = {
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
