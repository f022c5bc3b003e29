/*
 * test_together.c - families of keys, cuts between them, and plans for groups that lie among each other.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "shard/advice.h"
#include "shard/cutter.h"
#include "shard/together.h"

#define PIECES_MAX 8

static SpreadRules rules;

static Cut
cut(const char *key)
{
	return cut_in(0, slice_str(key));
}

static void
use(JoinArray *list, const char *one, const char *other)
{
	const Cut key[] = { cut(one), cut(other) };
	Join j;

	assert_true(join_of_keys(&key[0], &key[1], &j));
	assert_int_equal(buf_append(&list->buf, &j, sizeof j), ST_OK);
}

static void
add_pin(JoinArray *list, const char *one, const char *other)
{
	Join j = join_of_prefixes(JOIN_PINNED, cut(one), cut(other));

	assert_int_equal(buf_append(&list->buf, &j, sizeof j), ST_OK);
}

static void
set_rule(const char *prefix, SpreadState state, char by)
{
	assert_int_equal(
		rules_set(&rules,
				  &(SpreadRule){ .state = (uint8_t) state, .by = (uint8_t) by, .prefix = cut(prefix) }),
		ST_OK);
}

static void
cut_is(const Cutter *c, const char *start, const char *wanted, const char *expected)
{
	Cut from = cut(start), to = cut(wanted), bound = cutter_bound(c, &from, &(Cut){ 0 });

	to = cutter_allow(c, &to, &bound);
	assert_string_equal((const char *) to.bytes, expected);
}

static void
cuts_obey_rules_and_pins(void **state)
{
	JoinArray list = { 0 };
	Cutter c;

	(void) state;
	rules.n = 0;
	add_pin(&list, "rq:job:", "celery");
	set_rule("user:", SPREAD_DECLARED, ':');
	assert_int_equal(cutter_make(&c, &rules, &list), ST_OK);
	cut_is(&c, "", "page:5", "celery");
	cut_is(&c, "d", "page:5", "page:5");
	cut_is(&c, "d", "page:{a}5", "page:{a~");
	cut_is(&c, "rq:job:", "rq:job:5", "rq:job;");
	cut_is(&c, "s", "z", "user:");
	cut_is(&c, "user:", "user:ann:n", "user:ann;");
	cutter_free(&c);
	buf_free(&list.buf);
}

/* The work of a plan depends on its pieces, and only the bounds of the cutter add to those that sizes make. */
static void
recorded_joins_make_no_pieces(void **state)
{
	JoinArray joins = { 0 };
	SampledKeyArray sample = { 0 };
	AdviceArray advice = { 0 };
	char user[32], feed[32];
	Cutter c;

	(void) state;
	rules.n = 0;
	for (int i = 0; i < 4000; i++) {
		SampledKey k[2] = { { 125000, 1250, cut("log:1"), false }, { .bytes = 125000, .keys = 1250 } };

		(void) snprintf(user, sizeof user, "user:%c%c%c:x", 'a' + i / 256, 'a' + i / 16 % 16, 'a' + i % 16);
		(void) snprintf(feed, sizeof feed, "feed%s", user + 4);
		use(&joins, user, feed);
		k[1].key = cut(user);
		assert_int_equal(buf_append(&sample.buf, k, sizeof k), ST_OK);
	}
	assert_int_equal(advice_make(&sample, &rules, &joins, &advice), ST_OK);
	assert_int_equal(advice.buf.len, 2 * sizeof(Advice));
	assert_int_equal(advice_assume(&advice, &rules), ST_OK);
	assert_int_equal(rules.n, 1);
	assert_string_equal((const char *) rules.rule[0].prefix.bytes, "log:");
	assert_int_equal(cutter_make(&c, &rules, &(JoinArray){ 0 }), ST_OK);
	assert_int_equal(c.bounds.buf.len, 4 * sizeof(Cut));
	cutter_free(&c);
	buf_free(&joins.buf);
	buf_free(&sample.buf);
	buf_free(&advice.buf);
}

static void
only_pins_last(void **state)
{
	Join pin = join_of_prefixes(JOIN_PINNED, cut("a"), cut("b"));
	JoinArray list = { 0 };

	(void) state;
	use(&list, "a", "b");
	use(&list, "b", "a");
	assert_int_equal(buf_append(&list.buf, &pin, sizeof pin), ST_OK);
	joins_tidy(&list, JOIN_KEPT_MS - 1);
	assert_int_equal(list.buf.len, 2 * sizeof pin);
	joins_tidy(&list, JOIN_KEPT_MS);
	assert_int_equal(list.buf.len, sizeof pin);
	buf_free(&list.buf);
}

static void
a_crowded_prefix_displaces_only_itself(void **state)
{
	JoinArray list = { 0 };
	const Join *j;
	char name[32];
	size_t n;

	(void) state;
	use(&list, "team:a:job:1", "team:a:queue");
	use(&list, "team:c:job:1", "team:c:queue");
	for (int i = 0; i < 2 * JOINS_MAX; i++) {
		Join newer;

		(void) snprintf(name, sizeof name, "team:b:%d:", i);
		newer = join_of_prefixes(JOIN_USED, cut(i % 2 != 0 ? name : "team:b:"), cut(name));
		newer.time_ms = 1;
		assert_int_equal(buf_append(&list.buf, &newer, sizeof newer), ST_OK);
	}
	joins_tidy(&list, 1);
	joins_tidy(&list, 1); /* it would drop a join that the first call has doubled */
	j = joins_of(&list, &n);
	assert_int_equal(n, JOINS_MAX);
	assert_string_equal((const char *) j[0].family[0].bytes, "team:a:");
	assert_string_equal((const char *) j[n - 1].family[0].bytes, "team:c:");
	buf_free(&list.buf);
}

/*
 * The pieces are a, b, c ..., and each digit is the shard of one. The piece f is empty. Returns whether a group needs
 * several moves.
 */
static bool
plan_is(const JoinArray *list, uint32_t first_weight, const char *before, const char *after)
{
	const PlanShard shards[] = { { 1, first_weight }, { 2, 100 } };
	PlacedPiece piece[PIECES_MAX];
	Together t = { .shards = shards, .n_shards = 2, .all = { piece, strlen(before) }, .rules = &rules };

	for (size_t i = 0; i < t.all.n; i++)
		piece[i] = (PlacedPiece){ .start = { 1, { (uint8_t) ('a' + i) } },
								  .end = { 1, { (uint8_t) ('b' + i) } },
								  .plan = { .bytes = 'a' + i == 'f' ? 0 : 1000,
											.shard = (uint16_t) (before[i] - '0') } };
	pieces_classify(t.all, &rules, &(JoinArray){ 0 }, list);
	assert_int_equal(plan_together(&t, list), ST_OK);
	for (size_t i = 0; i < t.all.n; i++)
		assert_int_equal(piece[i].plan.to, after[i] - '0');
	return t.parted != NULL;
}

static void
a_group_stays_or_moves_as_one_range(void **state)
{
	JoinArray list = { 0 };

	(void) state;
	rules.n = 0;
	set_rule("", SPREAD_ASSUMED, 0);
	assert_false(plan_is(&list, 100, "1111", "1122"));
	add_pin(&list, "b", "d");
	assert_false(plan_is(&list, 100, "1111", "2121"));
	assert_false(plan_is(&list, 0, "2121", "2111"));
	assert_false(plan_is(&list, 0, "2111", "2222"));
	add_pin(&list, "a", "c");
	assert_true(plan_is(&list, 0, "2121", "2222"));
	buf_free(&list.buf);
}

static void
the_rest_stays_and_leaves_whole(void **state)
{
	const JoinArray none = { 0 };

	(void) state;
	rules.n = 0;
	assert_false(plan_is(&none, 100, "1111111", "1111111"));
	assert_false(plan_is(&none, 100, "1121111", "1121111"));
	set_rule("b", SPREAD_ASSUMED, 0);
	assert_false(plan_is(&none, 100, "1111", "1211"));
	assert_false(plan_is(&none, 0, "1211", "1111"));
	assert_false(plan_is(&none, 0, "1111", "2222"));
	set_rule("", SPREAD_ASSUMED, 0);
	set_rule("c", SPREAD_PLACED, 0);
	set_rule("d", SPREAD_GATHERED, 0);
	assert_false(plan_is(&none, 100, "1111", "2211"));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(cuts_obey_rules_and_pins),
		cmocka_unit_test(recorded_joins_make_no_pieces),
		cmocka_unit_test(only_pins_last),
		cmocka_unit_test(a_crowded_prefix_displaces_only_itself),
		cmocka_unit_test(a_group_stays_or_moves_as_one_range),
		cmocka_unit_test(the_rest_stays_and_leaves_whole),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
