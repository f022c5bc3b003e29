/*
 * test_clean_up.c - what has gone is deleted when the map says that it arrived, and remembered for as long as possible.
 *
 * Why so: until then the source is asked whether the range has gone. If it had forgotten that, nobody would have it.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "../../lib/cut.h"
#include "shard/clean_up.h"

#define HERE 1
#define THERE 2
#define MOVE 5

static Ownership table;
static ShardMap map;
static uint16_t lagging; /* a member of this shard lacks the range */

static MoveStep
step(StepKind kind, uint64_t position)
{
	return (MoveStep){ .kind = kind,
					   .other = THERE,
					   .move = MOVE,
					   .attempt = 1,
					   .position = position,
					   .start = cut("g"),
					   .end = cut("p") };
}

static void
take(StepKind kind, uint64_t position, uint64_t at)
{
	MoveStep s = step(kind, position);

	assert_true(ownership_step(&table, &s, at));
}

/* The map: [g, p) and [p, ...) belong to these, by these moves. */
static void
map_says(uint16_t middle, uint64_t by, uint16_t rest, uint64_t rest_by)
{
	ShardRange r[] = { { .shard = HERE },
					   { .start = slice_str("g"), .shard = middle, .move = by },
					   { .start = slice_str("p"), .shard = rest, .move = rest_by } };

	buf_clear(&map.ranges.buf);
	assert_int_equal(buf_append(&map.ranges.buf, r, sizeof r), ST_OK);
}

static bool
is_safe(void *arg, uint16_t owner, const Cut *start, const Cut *end, uint64_t move)
{
	(void) arg;
	(void) start;
	(void) end;
	assert_int_equal(move, MOVE);
	return owner != lagging;
}

static bool
next_step(MoveStep *s)
{
	return shard_clean_up(&table, &map, is_safe, NULL, s);
}

static int
begin(void **state)
{
	(void) state;
	ownership_init(&table, HERE, PLACEMENT_ORDERED, true);
	take(STEP_OUT, 0, 10);
	take(STEP_FREEZE, 0, 20);
	return 0;
}

static int
end(void **state)
{
	(void) state;
	shard_map_free(&map);
	return 0;
}

static void
what_has_arrived_is_deleted(void **state)
{
	MoveStep s;

	(void) state;
	map_says(THERE, MOVE, HERE, 0);
	assert_false(next_step(&s)); /* it is still here */
	take(STEP_GONE, 20, 30);
	map_says(HERE, 0, HERE, 0); /* the map is late */
	assert_false(next_step(&s));
	map_says(THERE, MOVE - 1, HERE, 0); /* that was an earlier time */
	assert_false(next_step(&s));
	map_says(THERE, MOVE, HERE, 0);
	lagging = THERE;
	assert_false(next_step(&s));
	map_says(THERE + 1, MOVE + 1, HERE, 0); /* it has moved on, so only its new owner counts */
	assert_true(next_step(&s));
	map_says(THERE, MOVE, HERE, 0);
	lagging = 0;
	assert_true(next_step(&s));
	assert_int_equal(s.kind, STEP_DROP);
	assert_int_equal(s.move, MOVE);
	assert_memory_equal(s.start.bytes, "g", 1);
	assert_memory_equal(s.end.bytes, "p", 1);
	assert_true(ownership_step(&table, &s, 40));
	assert_false(next_step(&s)); /* where it went is remembered */
}

static void
a_long_table_forgets(void **state)
{
	MoveStep s;
	int lost = 0;

	(void) state;
	take(STEP_GONE, 20, 30);
	take(STEP_DROP, 0, 40);
	for (int i = 0; table.n < OWNERSHIP_RANGES_MAX - 1; i++) { /* so many others, by turns here and there */
		char first[16], last[16];
		Cut from, to;

		(void) snprintf(first, sizeof first, "q%04d", i);
		(void) snprintf(last, sizeof last, "q%04da", i);
		from = cut(first);
		to = cut(last);
		assert_true(ownership_assign(&table, &from, &to, false, THERE));
	}
	map_says(HERE, 0, HERE, 0);
	assert_false(next_step(&s));
	map_says(THERE, MOVE, THERE, MOVE);
	for (; next_step(&s); lost++) {
		assert_int_equal(s.kind, STEP_LOSE);
		assert_true(ownership_step(&table, &s, 100 + (uint64_t) lost));
	}
	assert_true(lost > 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(what_has_arrived_is_deleted, begin, end),
		cmocka_unit_test_setup_teardown(a_long_table_forgets, begin, end),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
