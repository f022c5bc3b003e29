/* test_space_plan.c - space_plan() does what the README of storage/space says. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "../../../storage/space/space_plan.h"

#define README "src/storage/space/README.md"
#define MEGA (INT64_C(1) << 20)
#define GIGA (INT64_C(1) << 30)
#define RESERVE (384 * MEGA)
#define TIGHT (RESERVE / 4)
#define NEARLY_FULL (TIGHT / 16)
#define SEGMENT (16 * MEGA)
#define LOG_END (2000 * GIGA)

/* An idle leader whose log is all in tables, without claims. */
static SpaceFacts
with_room(int64_t room)
{
	SpaceFacts f = { .now_ms = 1000,
					 .free = (uint64_t) (RESERVE + room),
					 .reserve = RESERVE,
					 .keep_max = GIGA,
					 .segment = SEGMENT,
					 .flush_size = 64 * MEGA,
					 .first = LOG_END,
					 .flushed = LOG_END,
					 .in_tables = LOG_END,
					 .written = LOG_END,
					 .data = 1000 * GIGA,
					 .leads = true };

	for (ClaimKind kind = 0; kind < CLAIM_KINDS; kind++)
		f.claim[kind].from = CLAIM_NO_LOG;
	return f;
}

static void
keep_log(SpaceFacts *f, ClaimKind kind, int64_t bytes)
{
	f->claim[kind].from = (Lsn) (LOG_END - bytes);
	f->first = f->first < f->claim[kind].from ? f->first : f->claim[kind].from;
}

static SpacePlan
first_plan(SpaceFacts f)
{
	return space_plan(&f, &(SpacePlan){ 0 });
}

static SpacePlan
later(SpaceFacts *f, SpacePlan last, int64_t room, uint64_t ms)
{
	f->free = (uint64_t) (RESERVE + room);
	f->now_ms += ms;
	return space_plan(f, &last);
}

static bool
gives_way(SpacePlan p, ClaimKind kind)
{
	return (p.giving_way & claim_bit(kind)) != 0;
}

/* Returns the room below which the README's words say that a claim gives way, if it is the only one. */
static int64_t
bound_of(const char *when)
{
	if (strstr(when, "tight") != nullptr)
		return TIGHT;
	if (strstr(when, "nearly full") != nullptr)
		return NEARLY_FULL + 1;
	assert_string_equal(when, " never ");
	return -RESERVE;
}

static bool
gives_way_alone(ClaimKind kind, int64_t room)
{
	SpaceFacts f = with_room(10 * GIGA);

	keep_log(&f, kind, SEGMENT);
	return gives_way(later(&f, first_plan(f), room, 250), kind);
}

static void
the_readme_has_the_order(void **state)
{
	FILE *in = fopen(README, "r");
	char line[256], name[32], when[80];
	ClaimKind kind = 0;

	(void) state;
	if (in == nullptr) {
		fail_msg("cannot read %s", README);
		return;
	}
	while (fgets(line, sizeof line, in) != nullptr) {
		if (sscanf(line, "| `%31[a-z_]` |%*[^|]|%79[^|]|", name, when) != 2)
			continue;
		assert_true(kind < CLAIM_KINDS);
		assert_string_equal(name, space_claim_name(kind));
		assert_false(gives_way_alone(kind, bound_of(when)));
		assert_true(kind >= CLAIM_READER || gives_way_alone(kind, bound_of(when) - 1));
		kind++;
	}
	assert_int_equal(kind, CLAIM_KINDS);
	assert_int_equal(fclose(in), 0);
}

static void
a_claim_stays_while_those_before_it_free_enough(void **state)
{
	SpaceFacts f = with_room(0);
	SpacePlan p;

	(void) state;
	keep_log(&f, CLAIM_ABSENT, 8 * SEGMENT);
	keep_log(&f, CLAIM_ARCHIVE, SEGMENT);
	p = first_plan(f);
	assert_true(gives_way(p, CLAIM_ABSENT) && !gives_way(p, CLAIM_ARCHIVE));
	assert_int_equal(p.log_floor, LOG_END - SEGMENT);
	assert_int_equal(p.next, CLAIM_ARCHIVE);
	keep_log(&f, CLAIM_RECENT_LOG, 16 * SEGMENT);
	assert_false(gives_way(first_plan(f), CLAIM_ABSENT));
}

static void
log_that_does_not_go_stops_counting_as_free(void **state)
{
	SpaceFacts f = with_room(-SEGMENT);
	SpacePlan p;

	(void) state;
	keep_log(&f, CLAIM_HISTORY, 4 * SEGMENT);
	p = first_plan(f);
	assert_int_equal(p.log_floor, f.first);
	p = later(&f, p, -SEGMENT, SPACE_RELEASE_MS - 1);
	assert_int_equal(p.level, SPACE_TIGHT);
	assert_int_equal(later(&f, p, -SEGMENT, 1).level, SPACE_FULL);
}

static void
the_levels(void **state)
{
	SpaceFacts f = with_room(-1);
	SpacePlan full = first_plan(f);

	(void) state;
	assert_int_equal(first_plan(with_room(RESERVE / 2)).level, SPACE_AMPLE);
	assert_int_equal(first_plan(with_room(TIGHT)).level, SPACE_SHORT);
	assert_int_equal(first_plan(with_room(0)).level, SPACE_TIGHT);
	assert_int_equal(full.level, SPACE_FULL);
	assert_int_equal(later(&f, full, 16 * MEGA - 1, 250).level, SPACE_FULL);
	assert_int_equal(later(&f, full, 16 * MEGA, 250).level, SPACE_TIGHT);
}

static void
writers_are_slowed_only_while_space_returns(void **state)
{
	SpaceFacts f = with_room(TIGHT / 8);

	(void) state;
	assert_int_equal(first_plan(f).write_rate, 0);
	f.is_freeing = true;
	assert_int_equal(first_plan(f).write_rate, TIGHT / 64);
	assert_int_equal(later(&f, first_plan(f), 0, 250).write_rate, SPACE_RATE_MIN);
	assert_int_equal(later(&f, first_plan(f), TIGHT, 250).write_rate, 0);
}

static void
the_log_for_an_absent_member_grows_with_the_data(void **state)
{
	SpaceFacts f = with_room(3000 * GIGA);

	(void) state;
	assert_int_equal(first_plan(f).absent_most, 500 * GIGA);
	f.keep_max_is_set = true;
	assert_int_equal(first_plan(f).absent_most, GIGA);
	f.keep_max_is_set = false;
	f.data = GIGA;
	assert_int_equal(first_plan(f).absent_most, GIGA);
}

static void
it_leaves_half_of_the_room(void **state)
{
	SpaceFacts f = with_room(250 * GIGA);
	SpacePlan p = first_plan(f);

	(void) state;
	assert_int_equal(p.absent_most, 125 * GIGA);
	keep_log(&f, CLAIM_ABSENT, 50 * GIGA);
	p = later(&f, later(&f, p, 150 * GIGA, 250), 150 * GIGA, 250);
	assert_int_equal(p.absent_most, 100 * GIGA);
}

static void
a_full_node_can_be_joined(void **state)
{
	SpaceFacts f = with_room(-MEGA);

	(void) state;
	keep_log(&f, CLAIM_JOINER, 0);
	assert_false(gives_way(later(&f, first_plan(f), -MEGA, 250), CLAIM_JOINER));
}

/* Returns the plan after a copy has found ample room, has sent all but `missing` of 100 GB, and space is tight. */
static SpacePlan
copy_in_tight_space(SpaceFacts *f, int64_t missing)
{
	SpacePlan p;

	*f = with_room(10 * GIGA);
	keep_log(f, CLAIM_JOINER, 0);
	f->claim[CLAIM_JOINER].bytes = 100 * GIGA;
	p = first_plan(*f);
	f->claim[CLAIM_JOINER].bytes = (uint64_t) missing;
	return later(f, p, TIGHT / 2, 250);
}

static void
a_copy_that_is_nearly_done_goes_on(void **state)
{
	SpaceFacts f;

	(void) state;
	assert_true(gives_way(copy_in_tight_space(&f, 50 * GIGA), CLAIM_JOINER));
	assert_false(gives_way(copy_in_tight_space(&f, 10 * GIGA), CLAIM_JOINER));
}

static void
room_is_made_for_the_next_attempt_of_a_copy(void **state)
{
	SpaceFacts f;
	SpacePlan p = copy_in_tight_space(&f, 50 * GIGA);

	(void) state;
	f.claim[CLAIM_JOINER] = (Claim){ .from = CLAIM_NO_LOG };
	p = later(&f, p, 2 * TIGHT, SPACE_RELEASE_MS + 1000);
	assert_int_not_equal(p.write_rate, 0);
	assert_int_equal(later(&f, p, 2 * TIGHT, SPACE_RELEASE_MS).write_rate, 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_readme_has_the_order),
		cmocka_unit_test(a_claim_stays_while_those_before_it_free_enough),
		cmocka_unit_test(log_that_does_not_go_stops_counting_as_free),
		cmocka_unit_test(the_levels),
		cmocka_unit_test(writers_are_slowed_only_while_space_returns),
		cmocka_unit_test(the_log_for_an_absent_member_grows_with_the_data),
		cmocka_unit_test(it_leaves_half_of_the_room),
		cmocka_unit_test(a_full_node_can_be_joined),
		cmocka_unit_test(a_copy_that_is_nearly_done_goes_on),
		cmocka_unit_test(room_is_made_for_the_next_attempt_of_a_copy),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
