/* test_zset.c - sorted sets, compared with a sorted array; their counted costs; damaged parts. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include <math.h>
#include <stdlib.h>

#include "../../lib/memory_parts.h"
#include "../../lib/seed.h"
#include "types/zset.h"

#define OK(call) assert_int_equal((call), ST_OK)
#define POOL 240
#define MEMBER_MAX 102

static uint8_t pool[POOL][MEMBER_MAX];
static ZsetEntry model[POOL];
static size_t count;
static MemoryParts store;
static Collection *set;
static Prng dice;
static TypeLimits usual;

static int
set_up(void **state)
{
	(void) state;
	/* test_packed.c has the packed form. */
	type_limits.packed_elements = 0;
	usual = type_limits;
	set = memory_parts_init(&store, TYPE_ZSET, 1);
	count = 0;
	prng_seed(&dice, seed_or(1));
	return 0;
}

static int
tear_down(void **state)
{
	(void) state;
	type_limits = usual;
	memory_parts_free(&store);
	return 0;
}

static void
start_again(void)
{
	memory_parts_free(&store);
	set = memory_parts_init(&store, TYPE_ZSET, 1);
	count = 0;
}

/* Members share their beginnings, and their lengths lie around those of a digest's prefix and of a short name. */
static Slice
draw_member(void)
{
	static const size_t lengths[] = { 0, 30, 31, 32, 62, 63, 64, 100 };
	size_t i = prng_below(&dice, POOL), same = lengths[i % 8], variant = i / 8;

	memset(pool[i], 'm', same);
	pool[i][same] = (uint8_t) (variant * 9);
	pool[i][same + 1] = (uint8_t) i;
	return slice_of(pool[i], same + (variant == 0 ? 0 : 2));
}

static double
draw_score(void)
{
	static const double scores[] = {
		-INFINITY, -1e300, -1.5, -5e-324, -0.0, 0, 0, 5e-324, 1, 1, 2, INFINITY
	};

	return scores[prng_below(&dice, sizeof scores / sizeof *scores)];
}

static size_t
rank_in_model(Slice member)
{
	size_t rank = 0;

	while (rank < count && !slice_eq(model[rank].member, member))
		rank++;
	return rank;
}

static void
remove_from_model(size_t first, size_t n)
{
	count -= n;
	memmove(model + first, model + first + n, (count - first) * sizeof *model);
}

typedef struct Expecting {
	size_t rank, visits;
	bool reverse;
} Expecting;

static Status
expect_next(void *arg, const Element *e)
{
	Expecting *x = arg;
	size_t rank = x->reverse ? x->rank - x->visits : x->rank + x->visits;

	assert_int_equal(zset_compare(model[rank], (ZsetEntry){ e->member, e->score }), 0);
	assert_false(e->score >= 0 && signbit(e->score));
	x->visits++;
	return ST_OK;
}

static void
expect_ranks(size_t first, size_t n, bool reverse)
{
	Expecting x = { reverse ? first + n - 1 : first, 0, reverse };

	OK(zset_walk(set, first, n, reverse, expect_next, &x));
	assert_int_equal(x.visits, n);
}

static void
expect_all(void)
{
	uint64_t parts;

	assert_int_equal(set->count, count);
	expect_ranks(0, count, false);
	OK(collection_verify(set, &parts));
	assert_int_equal(parts, store.live);
}

static void
expect_bound(ZsetBound bound)
{
	size_t before = 0;
	uint64_t n;

	for (size_t i = 0; i < count; i++) {
		ZsetEntry e = { bound.by == ZSET_BY_SCORE ? bound.at.member : model[i].member, model[i].score };

		before += zset_compare(e, bound.at) < (int) bound.after;
	}
	OK(zset_count_before(set, &bound, &n));
	assert_int_equal(n, before);
}

static void
read_at_random(bool one_score)
{
	Slice member = draw_member();
	size_t first = prng_below(&dice, count + 1), expected = rank_in_model(member);
	bool yes = prng_below(&dice, 2);
	uint64_t rank = count;

	assert_int_equal(zset_rank(set, member, &rank), expected < count ? ST_OK : ST_NOT_FOUND);
	assert_int_equal(rank, expected);
	expect_ranks(first, prng_below(&dice, count - first + 1) % 20, yes);
	expect_bound((ZsetBound){ ZSET_BY_SCORE, { member, draw_score() }, yes });
	if (one_score)
		expect_bound((ZsetBound){ ZSET_BY_MEMBER, { member, 0 }, yes });
}

static void
change_at_random(bool one_score, bool grows)
{
	ZsetEntry e = { draw_member(), one_score ? 0 : draw_score() };
	size_t rank = rank_in_model(e.member), n = rank < count;

	if (grows) {
		OK(collection_add(set, &(Element){ .member = e.member, .score = e.score }));
	} else if (prng_below(&dice, 10) > 0) {
		assert_int_equal(zset_remove(set, e.member), n > 0 ? ST_OK : ST_NOT_FOUND);
	} else {
		n = prng_below(&dice, count - rank + 1);
		OK(zset_remove_ranks(set, rank, n));
	}
	remove_from_model(rank, n);
	if (grows) {
		model[count++] = e;
		zset_sort(model, count);
	}
}

static void
agrees_with_an_array(void **state)
{
	(void) state;
	for (int round = 0; round < 6; round++) {
		type_limits.page_bytes = round < 2 ? usual.page_bytes : 64;
		type_limits.page_items = round < 2 ? usual.page_items : 4;
		type_limits.inline_bytes = round < 4 ? usual.inline_bytes : 100000;
		start_again();
		for (int step = 0; step < 800; step++) {
			change_at_random(round % 2, prng_below(&dice, 10) < (step < 500 ? 9U : 2U));
			memory_parts_next_command(&store);
			read_at_random(round % 2);
			if (step % 50 == 0)
				expect_all();
		}
		expect_all();
	}
}

/* As a queue does: the new score is about the highest, or the first members go. */
static void
change_an_end(int step, bool grows)
{
	ZsetEntry e = { draw_member(), step - (int) prng_below(&dice, 4) };
	size_t rank = grows ? rank_in_model(e.member) : 0,
		   n = grows ? rank < count : prng_below(&dice, count + 1) % 4;

	OK(grows ? collection_add(set, &(Element){ .member = e.member, .score = e.score })
			 : zset_remove_ranks(set, 0, n));
	remove_from_model(rank, n);
	if (grows) {
		model[count++] = e;
		zset_sort(model, count);
	}
}

/* A nearly full quota switches the savings off for a set that has used them. */
static void
agrees_while_savings_come_and_go(void **state)
{
	(void) state;
	for (int round = 0; round < 6; round++) {
		type_limits.page_bytes = (size_t) 64 << round % 3;
		type_limits.page_items = 4;
		start_again();
		for (int step = 0; step < 2000; step++) {
			bool grows = prng_below(&dice, 10) < (step % 1000 < 600 ? 9U : 2U);

			store.parts.may_save = round < 3 ? SAVINGS_ALL : (unsigned) prng_below(&dice, SAVINGS_ALL + 1);
			if (prng_below(&dice, 4) < (round % 2 ? 1U : 3U))
				change_an_end(step, grows);
			else
				change_at_random(false, grows);
			if (step % 3 == 0)
				memory_parts_next_command(&store);
			read_at_random(false);
			if (step % 50 == 0)
				expect_all();
		}
		assert_int_equal(store.parts.has_saved, SAVINGS_ALL);
	}
}

/* ---- costs */

/* Members of 8 bytes, whose scores are their numbers. */
static void
fill_with_numbers(size_t n)
{
	ZsetEntry *entries = malloc(n * sizeof *entries);
	uint8_t *names = malloc(n * PART_NUMBER_SIZE);

	if (entries == NULL || names == NULL)
		abort();
	start_again();
	for (size_t i = 0; i < n; i++)
		entries[i] = (ZsetEntry){ part_number(i, names + i * PART_NUMBER_SIZE), (double) i };
	OK(zset_fill(set, entries, n));
	assert_int_equal(store.writes, store.live);
	free(entries);
	free(names);
}

static uint64_t
reads_of_100_ranks(size_t n)
{
	fill_with_numbers(n);
	store.reads = 0;
	for (int i = 0; i < 100; i++) {
		uint64_t number = prng_below(&dice, n), rank;
		uint8_t name[PART_NUMBER_SIZE];

		OK(zset_rank(set, part_number(number, name), &rank));
		assert_int_equal(rank, number);
	}
	return store.reads;
}

/* With KVD_SOAK=1 the sets have one and ten million members. That takes 4 GB. */
static void
ten_times_the_members_cost_a_rank_one_read_more(void **state)
{
	size_t n = getenv("KVD_SOAK") != NULL ? 1000000 : 10000;
	uint64_t small = reads_of_100_ranks(n), large = reads_of_100_ranks(10 * n);

	(void) state;
	assert_in_range(small, 200, n == 10000 ? 450 : 650);
	assert_in_range(large, small, small + 130);
}

/* Add the newest member and remove the oldest. Returns the parts that were read, written and deleted. */
static uint64_t
cost_of_capping(uint64_t *next, int steps)
{
	store.reads = store.writes = store.deletes = 0;
	for (int i = 0; i < steps; i++, ++*next) {
		uint8_t name[PART_NUMBER_SIZE];

		OK(zset_insert(set, (ZsetEntry){ part_number(*next, name), (double) *next }));
		OK(zset_remove_ranks(set, 0, 1));
		memory_parts_next_command(&store);
	}
	return store.reads + store.writes + store.deletes;
}

static void
a_capped_set_does_not_slow_down_or_grow(void **state)
{
	uint64_t next = 1000, early, parts;

	(void) state;
	fill_with_numbers(next);
	cost_of_capping(&next, 1000);
	early = cost_of_capping(&next, 1000);
	cost_of_capping(&next, 15000);
	assert_in_range(cost_of_capping(&next, 1000), 1, early + early / 20);
	OK(collection_verify(set, &parts));
	assert_int_equal(parts, store.live);
	assert_in_range(parts, 2000, 2200);
}

static void
removing_all_of_a_large_set_reads_nothing(void **state)
{
	(void) state;
	fill_with_numbers(1000);
	OK(zset_remove_ranks(set, 0, 1000));
	assert_int_equal(store.reads + store.deletes, 0);
	assert_true(set->count == 0 && set->body.len == 0 && collection_is_inline(set));
}

static void
verify_finds_a_score_that_differs_from_the_order(void **state)
{
	uint8_t number[PART_NUMBER_SIZE], room[SHORT_NAME_MAX], changed[32];
	Slice name = short_name(part_number(7, number), room), row;
	uint64_t parts;

	(void) state;
	fill_with_numbers(200);
	OK(parts_need(set->parts, PART_FIELD, name, &row));
	memcpy(changed, row.data, row.len);
	changed[row.len - 2] ^= 1;
	OK(parts_put(set->parts, PART_FIELD, name, slice_of(changed, row.len)));
	assert_int_equal(collection_verify(set, &parts), ST_CORRUPT);
	assert_int_equal(zset_remove(set, part_number(7, number)), ST_CORRUPT);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(agrees_with_an_array, set_up, tear_down),
		cmocka_unit_test_setup_teardown(agrees_while_savings_come_and_go, set_up, tear_down),
		cmocka_unit_test_setup_teardown(ten_times_the_members_cost_a_rank_one_read_more, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_capped_set_does_not_slow_down_or_grow, set_up, tear_down),
		cmocka_unit_test_setup_teardown(removing_all_of_a_large_set_reads_nothing, set_up, tear_down),
		cmocka_unit_test_setup_teardown(verify_finds_a_score_that_differs_from_the_order, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
