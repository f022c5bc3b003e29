/* test_absent.c - from where, and for how long, a node keeps log for another member (rule C19). */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "../../../../replication/consensus_worker/absent.h"

/* This node follows, and has the whole log. The member is in step. */
static const MemberFacts in_step = { .id = 7,
									 .is_heard = true,
									 .phase = JOIN_IN_STEP,
									 .reported = 10,
									 .floor = 1,
									 .written = 10,
									 .most = 30,
									 .keep_max = 4 };

static Lsn
needed_while_away(MemberEnd *end, MemberFacts f, Lsn written)
{
	f.is_heard = false;
	f.written = written;
	return absent_needed_by(end, f);
}

static void
the_log_is_kept_up_to_the_bound(void **state)
{
	MemberEnd end = { 0 };
	MemberFacts leader = in_step;

	(void) state;
	leader.leads = true;
	assert_int_equal(absent_needed_by(&end, in_step), 0);
	assert_int_equal(needed_while_away(&end, in_step, 10), 10);
	assert_int_equal(needed_while_away(&end, in_step, 40), 10);
	assert_int_equal(needed_while_away(&end, in_step, 41), 0);
	assert_int_equal(needed_while_away(&end, leader, 41), 37);
}

/* More than the bound was written since the member's last report. */
static void
an_old_report_does_not_end_the_keeping(void **state)
{
	MemberEnd end = { 0 };
	MemberFacts f = in_step;

	(void) state;
	f.written = 50;
	assert_int_equal(absent_needed_by(&end, f), 0);
	assert_int_equal(needed_while_away(&end, f, 50), 10);
	assert_int_equal(needed_while_away(&end, f, 80), 10);
	assert_int_equal(needed_while_away(&end, f, 81), 0);
}

/* More than the bound was written between the last call that heard the member and the loss of its link. */
static void
writes_before_the_loss_do_not_count_as_missed(void **state)
{
	MemberEnd end = { 0 };

	(void) state;
	assert_int_equal(absent_needed_by(&end, in_step), 0);
	assert_int_equal(needed_while_away(&end, in_step, 50), 10);
	assert_int_equal(needed_while_away(&end, in_step, 80), 10);
}

static void
a_member_without_a_report_may_need_any_log(void **state)
{
	MemberEnd end = { 0 };
	MemberFacts f = in_step;

	(void) state;
	f.reported = 0;
	f.floor = 5;
	assert_int_equal(needed_while_away(&end, f, 50), 5);
	assert_int_equal(needed_while_away(&end, f, 81), 0);
}

static void
a_member_that_catches_up_needs_only_log_that_is_here(void **state)
{
	MemberEnd end = { 0 };
	MemberFacts f = in_step;

	(void) state;
	f.phase = JOIN_LOG;
	f.written = 35;
	assert_int_equal(absent_needed_by(&end, f), 10);
	f.floor = 11;
	assert_int_equal(absent_needed_by(&end, f), 0);
}

static void
the_log_stays_until_a_returning_member_has_reported(void **state)
{
	MemberEnd end = { 0 };
	MemberFacts f = in_step;

	(void) state;
	assert_int_equal(absent_needed_by(&end, f), 0);
	assert_int_equal(needed_while_away(&end, f, 20), 10);
	f.floor = 8;
	f.written = 20;
	f.phase = JOIN_UNKNOWN;
	f.reported = 0;
	assert_int_equal(absent_needed_by(&end, f), 8);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_log_is_kept_up_to_the_bound),
		cmocka_unit_test(an_old_report_does_not_end_the_keeping),
		cmocka_unit_test(writes_before_the_loss_do_not_count_as_missed),
		cmocka_unit_test(a_member_without_a_report_may_need_any_log),
		cmocka_unit_test(a_member_that_catches_up_needs_only_log_that_is_here),
		cmocka_unit_test(the_log_stays_until_a_returning_member_has_reported),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
