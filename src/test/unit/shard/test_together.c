/*
 * test_together.c - families of keys, cuts between them, and plans for groups that lie among each other.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "shard/together.h"

#define PIECES_MAX 8

static void
use(Buf *list, const char *one, const char *other)
{
	Join j;

	assert_true(join_of_keys(slice_str(one), slice_str(other), &j));
	assert_int_equal(buf_append(list, &j, sizeof j), ST_OK);
}

static void
cut_is(const Buf *list, const char *start, const char *wanted, const char *expected)
{
	Cut from = cut_of_key(slice_str(start)), to = cut_of_key(slice_str(wanted));

	to = joins_next_cut(list, &from, &to);
	assert_string_equal((const char *) to.bytes, expected);
}

static void
cuts_go_around_families(void **state)
{
	Buf list = { 0 };

	(void) state;
	use(&list, "rq:job:f3a", "celery");
	use(&list, "user:7:name", "user:7:mail");
	cut_is(&list, "", "page:5", "celery");
	cut_is(&list, "d", "page:5", "page:5");
	cut_is(&list, "rq:job:", "rq:job:5", "rq:job;");
	cut_is(&list, "s", "user:12:n", "user:12;");
	cut_is(&list, "s", "", "");
	buf_free(&list);
}

static void
only_pins_last(void **state)
{
	Join pin = join_of_prefixes(JOIN_PINNED, slice_str("a"), slice_str("b"));
	Buf list = { 0 };

	(void) state;
	use(&list, "a", "b");
	use(&list, "b", "a");
	assert_int_equal(buf_append(&list, &pin, sizeof pin), ST_OK);
	joins_tidy(&list, JOIN_KEPT_MS - 1);
	assert_int_equal(list.len, 2 * sizeof pin);
	joins_tidy(&list, JOIN_KEPT_MS);
	assert_int_equal(list.len, sizeof pin);
	buf_free(&list);
}

static void
a_crowded_prefix_displaces_only_itself(void **state)
{
	Buf list = { 0 };
	const Join *j;
	char name[32];
	size_t n;

	(void) state;
	use(&list, "team:a:job:1", "team:a:queue");
	use(&list, "team:c:job:1", "team:c:queue");
	for (int i = 0; i < 2 * JOINS_MAX; i++) {
		Join newer;

		(void) snprintf(name, sizeof name, "team:b:%d:", i);
		newer = join_of_prefixes(JOIN_USED, slice_str(i % 2 != 0 ? name : "team:b:"), slice_str(name));
		newer.time_ms = 1;
		assert_int_equal(buf_append(&list, &newer, sizeof newer), ST_OK);
	}
	joins_tidy(&list, 1);
	joins_tidy(&list, 1); /* it would drop a join that the first call has doubled */
	j = joins_of(&list, &n);
	assert_int_equal(n, JOINS_MAX);
	assert_string_equal((const char *) j[0].family[0].bytes, "team:a:");
	assert_string_equal((const char *) j[n - 1].family[0].bytes, "team:c:");
	buf_free(&list);
}

/*
 * The pieces are a, b, c ..., and each digit is the shard of one. The piece f is empty. Returns whether a group needs
 * several moves.
 */
static bool
plan_is(const Buf *list, uint32_t first_weight, const char *before, const char *after)
{
	const PlanShard shards[] = { { 1, first_weight }, { 2, 100 } };
	PlacedPiece piece[PIECES_MAX];
	Together t = { .shards = shards, .n_shards = 2, .piece = piece, .n = strlen(before) };

	for (size_t i = 0; i < t.n; i++)
		piece[i] = (PlacedPiece){ .start = { 1, { (uint8_t) ('a' + i) } },
								  .end = { 1, { (uint8_t) ('b' + i) } },
								  .plan = { .bytes = 'a' + i == 'f' ? 0 : 1000,
											.shard = (uint16_t) (before[i] - '0') } };
	assert_int_equal(plan_together(&t, list), ST_OK);
	for (size_t i = 0; i < t.n; i++)
		assert_int_equal(piece[i].plan.to, after[i] - '0');
	return t.parted != NULL;
}

static void
a_group_stays_or_moves_as_one_range(void **state)
{
	Buf list = { 0 };

	(void) state;
	assert_false(plan_is(&list, 100, "1111", "1122"));
	use(&list, "b", "d");
	assert_false(plan_is(&list, 100, "1111", "2121"));
	assert_false(plan_is(&list, 0, "2121", "2111"));
	assert_false(plan_is(&list, 0, "2111", "2222"));
	use(&list, "a", "c");
	assert_true(plan_is(&list, 0, "2121", "2222"));
	buf_free(&list);
}

static void
an_empty_gap_moves_only_to_empty_a_shard(void **state)
{
	Buf list = { 0 };

	(void) state;
	use(&list, "e", "g");
	assert_false(plan_is(&list, 100, "1111111", "1222111"));
	assert_false(plan_is(&list, 0, "2222212", "2222222"));
	assert_false(plan_is(&list, 0, "2222121", "2222111"));
	buf_free(&list);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(cuts_go_around_families),
		cmocka_unit_test(only_pins_last),
		cmocka_unit_test(a_crowded_prefix_displaces_only_itself),
		cmocka_unit_test(a_group_stays_or_moves_as_one_range),
		cmocka_unit_test(an_empty_gap_moves_only_to_empty_a_shard),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
