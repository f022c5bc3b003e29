/* test_coordinator.c - shards come and go, ranges move: as stories about what the home keeps. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "shard/coordinator.h"
#include "shard/names.h"
#include "shard/together.h"

static Coordinator h;
static bool changed;

static Cut
slot(unsigned n)
{
	return (Cut){ .len = n > 0 && n < SHARD_SLOTS ? 2 : 0, .bytes = { (uint8_t) (n >> 8), (uint8_t) n } };
}

static void
begin(void)
{
	coordinator_free(&h);
	assert_int_equal(coordinator_begin(&h, slice_str("s1"), slice_str("h1:1"), PLACEMENT_HASHED), ST_OK);
}

static uint16_t
add(const char *name)
{
	char address[64];
	uint16_t id = 0;
	size_t n;

	snprintf(address, sizeof address, "%s:7400", name);
	assert_int_equal(coordinator_add(&h, slice_str(name), slice_str(address), COORDINATOR_WEIGHT, &id),
					 ST_OK);
	n = ARRAY_COUNT(h.shards);
	coordinator_shards(&h)[n - 1].founded = true;
	return id;
}

static void
refused(Status st, const char *why)
{
	assert_int_equal(st, ST_BAD_REQUEST);
	assert_non_null(strstr(status_detail(), why));
}

static Status
move(unsigned from, unsigned end, uint16_t to)
{
	Cut a = slot(from), b = slot(end);

	return coordinator_move(&h, &a, &b, to, 1000);
}

static void
has(uint16_t id, unsigned from, unsigned end, uint64_t number)
{
	Cut a = slot(from), b = slot(end);

	assert_int_equal(coordinator_has(&h, id, &a, &b, number, &changed), ST_OK);
}

static uint16_t
owner(unsigned n)
{
	uint8_t node_index[2] = { (uint8_t) (n >> 8), (uint8_t) n };
	size_t ranges;
	const ShardRange *r = shard_map_ranges(&h.map, &ranges);

	return r[shard_map_find(&h.map, slice_of(node_index, 2), slice_str("k"))].shard;
}

/* What is stored is what comes back. */
static void
store_and_read(void)
{
	Buf bytes = { 0 }, again = { 0 };

	assert_int_equal(coordinator_encode(&h, &bytes), ST_OK);
	assert_int_equal(coordinator_decode(&h, slice_buf(&bytes)), ST_OK);
	assert_int_equal(coordinator_encode(&h, &again), ST_OK);
	assert_true(slice_eq(slice_buf(&bytes), slice_buf(&again)));
	buf_free(&bytes);
	buf_free(&again);
}

static void
a_shard_is_added_gets_a_range_and_is_removed(void **state)
{
	uint16_t id;
	bool left;

	(void) state;
	begin();
	id = add("s2");
	assert_int_equal(id, 2);
	assert_int_equal(move(100, 200, id), ST_OK);
	assert_int_equal(coordinator_begin_moves(&h), 1);
	store_and_read();
	assert_int_equal(owner(150), 1); /* the map says what is, not what is to be */
	has(id, 100, 200, 1);
	assert_true(changed);
	assert_int_equal(coordinator_end_moves(&h), 1);
	assert_int_equal(owner(99), 1);
	assert_int_equal(owner(100), 2);
	assert_int_equal(owner(199), 2);
	assert_int_equal(owner(200), 1);
	store_and_read();
	has(id, 100, 200, 1);
	assert_false(changed);

	assert_int_equal(coordinator_remove(&h, slice_str("s2"), &left), ST_OK);
	assert_false(left);
	assert_int_equal(move(100, 200, 1), ST_OK);
	assert_int_equal(coordinator_begin_moves(&h), 1);
	has(1, 100, 200, 2);
	assert_int_equal(coordinator_end_moves(&h), 1);
	assert_int_equal(coordinator_remove(&h, slice_str("s2"), &left), ST_OK);
	assert_true(left);
	assert_null(coordinator_find(&h, slice_str("s2")));
	store_and_read();
	assert_int_equal(add("s2"), 3); /* never the same id again */
}

static void
a_full_list_takes_a_move_when_another_has_ended(void **state)
{
	const unsigned each = COORDINATOR_MOVES_MAX / 4;

	(void) state;
	begin();
	for (unsigned i = 0; i < 4; i++) {
		const char source[] = { 'f', (char) ('0' + i), 0 }, target[] = { 't', (char) ('0' + i), 0 };
		uint16_t from = add(source), to = add(target);

		has(from, i * each, (i + 1) * each, 1);
		for (unsigned n = i * each; n < (i + 1) * each; n++)
			assert_int_equal(move(n, n + 1, to), ST_OK);
	}
	store_and_read();
	refused(move(9000, 9001, 2), "moves are waiting already");
	assert_int_equal(coordinator_begin_moves(&h), 4);
	has(3, 0, 1, 2);
	assert_int_equal(coordinator_end_moves(&h), 1);
	assert_int_equal(move(9000, 9001, 2), ST_OK);
}

enum { LEAVING = 8, SCATTERED = COORDINATOR_MOVES_MAX + 100 };

/* Plan that the first half of the shards get the scattered slots, and carry that out. Returns the number of moves. */
static size_t
gather_scattered(void)
{
	static PlacedPiece piece[SCATTERED];
	PlanShard shards[2 * LEAVING];
	Together t = { .shards = shards,
				   .n_shards = sizeof shards / sizeof *shards,
				   .all = { .piece = piece, .n = SCATTERED } };
	size_t n, planned;
	const ShardRange *r = shard_map_ranges(&h.map, &n);

	for (unsigned i = 0; i < 2 * LEAVING; i++)
		shards[i] = (PlanShard){ (uint16_t) (i + 1), i < LEAVING ? COORDINATOR_WEIGHT : 0 };
	for (unsigned i = 0; i < SCATTERED; i++) {
		piece[i] = (PlacedPiece){ .start = slot(i), .end = slot(i + 1), .plan.bytes = 1000 };
		piece[i].plan.shard = r[shard_map_find(&h.map, slice_str(""), cut_slice(&piece[i].start))].shard;
	}
	assert_int_equal(plan_together(&t, &(JoinArray){ 0 }), ST_OK);
	assert_int_equal(together_add_moves(&t, 0, &h), ST_OK);
	(void) coordinator_moves(&h, &planned);
	while (coordinator_begin_moves(&h) > 0) {
		const CoordinatorMove *m = coordinator_moves(&h, &n);

		for (size_t i = 0; i < n; i++)
			if (m[i].state == COORDINATOR_MOVES)
				assert_int_equal(coordinator_has(&h, m[i].to, &m[i].start, &m[i].end, m[i].move, &changed),
								 ST_OK);
		assert_true(coordinator_end_moves(&h) > 0);
	}
	return planned;
}

static void
the_next_plan_has_the_moves_that_did_not_fit(void **state)
{
	(void) state;
	begin();
	for (unsigned i = 1; i < 2 * LEAVING; i++)
		add((const char[]){ 'n', (char) ('a' + i), 0 });
	for (unsigned i = 0; i < SCATTERED; i++)
		has((uint16_t) (LEAVING + 1 + i % LEAVING), i, i + 1, ++h.last_move);
	assert_int_equal(gather_scattered(), COORDINATOR_MOVES_MAX);
	assert_true(gather_scattered() >= SCATTERED - COORDINATOR_MOVES_MAX);
	for (unsigned i = 0; i < LEAVING; i++)
		assert_int_equal(coordinator_ranges_of(&h, (uint16_t) (LEAVING + 1 + i)), 0);
}

static void
a_move_that_a_later_one_overtakes_begins_again(void **state)
{
	(void) state;
	begin();
	has(add("s2"), 100, 300, ++h.last_move);
	assert_int_equal(move(10, 20, 2), ST_OK);
	assert_int_equal(move(100, 200, 1), ST_OK);
	assert_int_equal(coordinator_begin_moves(&h), 2);
	has(1, 0, 200, 3);
	assert_int_equal(coordinator_end_moves(&h), 2);
	assert_int_equal(coordinator_begin_moves(&h), 1);
}

/* The home is replaced like any other: first another one keeps the map. */
static void
the_coordinator_may_be_removed(void **state)
{
	bool left;

	(void) state;
	begin();
	add("s2");
	add("s3");
	coordinator_shards(&h)[1].founded = false;
	assert_int_equal(coordinator_remove(&h, slice_str("s1"), &left), ST_OK);
	assert_false(left);
	assert_int_equal(coordinator_id(&h.map), 3); /* s2 does not know yet that it is one */
	assert_int_equal(coordinator_find(&h, slice_str("s1"))->id, 1);
	assert_int_equal(coordinator_shards(&h)[0].weight, COORDINATOR_WEIGHT);
	assert_int_equal(coordinator_shards(&h)[1].weight, 0);
	store_and_read();
	assert_int_equal(coordinator_id(&h.map), 3);
	assert_int_equal(coordinator_remove(&h, slice_str("s1"), &left), ST_OK); /* it has its data still */
	assert_false(left);
	assert_int_equal(coordinator_id(&h.map), 3);
	has(3, 0, 0, 7);
	assert_int_equal(coordinator_remove(&h, slice_str("s1"), &left), ST_OK);
	assert_true(left);
	assert_int_equal(add("s4"), 4);
	store_and_read();
	coordinator_shards(&h)[1].founded = true; /* s2 */
	assert_int_equal(coordinator_remove(&h, slice_str("s3"), &left), ST_OK);
	assert_int_equal(coordinator_id(&h.map), 2);
	store_and_read();
}

static void
what_cannot_be_is_refused(void **state)
{
	uint16_t id;
	bool left;

	(void) state;
	begin();
	refused(coordinator_add(&h, slice_str("s1"), slice_str("h:1"), 1, &id), "a shard s1 already");
	refused(coordinator_add(&h, slice_str("a b"), slice_str("h:1"), 1, &id), "name has at most");
	refused(coordinator_add(&h, slice_str("s2"), slice_str("h1:1"), 1, &id), "h1:1 belongs to shard s1");
	refused(coordinator_add(&h, slice_str("s2"), slice_str("h1"), 1, &id), "\"h1\" is not HOST:PORT");
	refused(coordinator_add(&h, slice_str("s2"), slice_str("h:1"), 0, &id), "a weight must be 1 to");
	refused(coordinator_add(&h, slice_str("s2"), slice_str("127.0.0.1:1"), 1, &id), "cannot reach both");
	refused(coordinator_remove(&h, slice_str("s1"), &left), "no other shard is there");
	refused(coordinator_remove(&h, slice_str("s9"), &left), "there is no shard s9");
	refused(move(5, 6, 2), "there is no shard 2");
	refused(move(5, 6, 1), "has this range already");
	add("s2");
	add("s3");
	assert_int_equal(move(100, 200, 2), ST_OK);
	refused(move(199, 300, 3), "is moving already");
	refused(move(200, 200, 3), "ends before it begins");
	assert_int_equal(coordinator_begin_moves(&h), 1);
	has(2, 100, 200, 1);
	refused(move(150, 250, 3), "several shards have parts");
}

static void
one_move_into_and_one_out_of_a_shard_at_a_time(void **state)
{
	size_t n;

	(void) state;
	begin();
	add("s2");
	add("s3");
	assert_int_equal(move(0, 100, 2), ST_OK);
	assert_int_equal(move(100, 200, 3), ST_OK);
	assert_int_equal(coordinator_begin_moves(&h), 1);
	assert_int_equal(coordinator_begin_moves(&h), 0); /* s1 gives something already */
	has(2, 0, 100, 1);
	assert_int_equal(coordinator_end_moves(&h), 1);
	h.paused = true;
	assert_int_equal(coordinator_begin_moves(&h), 0);
	h.paused = false;
	assert_int_equal(move(0, 50, 3), ST_OK);
	assert_int_equal(coordinator_begin_moves(&h), 1); /* the older one; s3 takes one at a time */
	assert_int_equal(coordinator_moves(&h, &n)[0].move, 2);
	assert_int_equal(coordinator_moves(&h, &n)[1].move, 0);
}

static void
a_shard_that_is_not_founded_gets_nothing(void **state)
{
	uint16_t id;

	(void) state;
	begin();
	assert_int_equal(coordinator_add(&h, slice_str("s2"), slice_str("h:2"), 1, &id), ST_OK);
	assert_int_equal(move(0, 100, id), ST_OK);
	assert_int_equal(coordinator_begin_moves(&h), 0);
	coordinator_shards(&h)[1].founded = true;
	assert_int_equal(coordinator_begin_moves(&h), 1);
}

static void
moves_that_are_in_vain_wait_again_or_end(void **state)
{
	size_t n;

	(void) state;
	begin();
	add("s2");
	assert_int_equal(move(0, 100, 2), ST_OK);
	assert_int_equal(coordinator_begin_moves(&h), 1);
	assert_true(coordinator_not_moved(&h, 1));
	assert_false(coordinator_not_moved(&h, 1));
	assert_int_equal(coordinator_begin_moves(&h), 1);
	assert_int_equal(coordinator_moves(&h, &n)[0].move, 2); /* a number of its own */
	assert_int_equal(move(100, 200, 2), ST_OK);
	assert_int_equal(coordinator_cancel(&h, &(CoordinatorMoves){ .move = 3 }), 0); /* no such one */
	assert_int_equal(coordinator_cancel(&h, &(CoordinatorMoves){ 0 }), 2);
	(void) coordinator_moves(&h, &n);
	assert_int_equal(n, 1); /* the one that waited is gone, the other may be too far */
	assert_true(coordinator_not_moved(&h, 2));
	(void) coordinator_moves(&h, &n);
	assert_int_equal(n, 0);
}

/* A report may come late: what the map knows by a later move stays. */
static void
older_news_change_nothing(void **state)
{
	(void) state;
	begin();
	add("s2");
	add("s3");
	has(2, 100, 200, 5);
	has(3, 150, 250, 7);
	assert_int_equal(owner(149), 2);
	assert_int_equal(owner(150), 3);
	has(2, 100, 200, 5);
	assert_false(changed);
	assert_int_equal(owner(150), 3);
	has(1, 0, 0, 6); /* all places, but for what moved later */
	assert_int_equal(owner(120), 1);
	assert_int_equal(owner(200), 3);
	assert_int_equal(owner(16383), 1);
}

/* It would leave the ranges out of order, and nobody could read such a map. */
static void
a_reported_range_has_to_end_after_its_start(void **state)
{
	Cut low = slot(100), high = slot(200);

	(void) state;
	begin();
	add("s2");
	refused(coordinator_has(&h, 2, &high, &low, 5, &changed), "does not end after its start");
	refused(coordinator_has(&h, 2, &low, &low, 5, &changed), "does not end after its start");
	assert_int_equal(h.map.ranges.buf.len, sizeof(ShardRange));
}

static void
a_map_that_forgets_a_move_is_noticed(void **state)
{
	Coordinator earlier = { 0 };

	(void) state;
	begin();
	add("s2");
	assert_int_equal(coordinator_copy(&earlier, &h), ST_OK);
	has(2, 100, 200, 5);
	assert_true(coordinator_keeps_moves(&earlier, &h));
	assert_false(coordinator_keeps_moves(&h, &earlier));
	coordinator_free(&earlier);
}

static void
a_move_whose_range_went_elsewhere_is_dropped(void **state)
{
	size_t n;

	(void) state;
	begin();
	add("s2");
	add("s3");
	assert_int_equal(move(0, 100, 2), ST_OK);
	has(3, 50, 60, 9);
	assert_int_equal(coordinator_begin_moves(&h), 0);
	(void) coordinator_moves(&h, &n);
	assert_int_equal(n, 0);
}

/* A directory of a set that was founded from configuration has the map alone. */
static void
a_map_alone_is_enough(void **state)
{
	Buf bytes = { 0 };
	size_t n;

	(void) state;
	begin();
	add("s2");
	has(2, 100, 200, 5);
	assert_int_equal(shard_map_encode(&h.map, &bytes), ST_OK);
	assert_int_equal(coordinator_decode(&h, slice_buf(&bytes)), ST_OK);
	assert_int_equal(h.last_shard, 2);
	assert_int_equal(h.last_move, 5);
	assert_true(coordinator_shards(&h)[1].founded);
	assert_int_equal(coordinator_shards(&h)[1].weight, COORDINATOR_WEIGHT);
	(void) coordinator_moves(&h, &n);
	assert_int_equal(n, 0);
	buf_free(&bytes);
}

static void
what_is_cut_off_is_refused(void **state)
{
	Buf bytes = { 0 };

	(void) state;
	begin();
	add("s2");
	assert_int_equal(move(100, 200, 2), ST_OK);
	assert_int_equal(coordinator_encode(&h, &bytes), ST_OK);
	for (size_t len = 0; len < bytes.len; len++) {
		Slice part = slice_of(bytes.data, len);
		size_t used;
		ShardMap m = { 0 };
		bool whole = shard_map_decode_front(&m, part, &used) == ST_OK && used == len;

		shard_map_free(&m);
		assert_int_equal(coordinator_decode(&h, part), whole ? ST_OK : ST_CORRUPT);
	}
	buf_free(&bytes);
}

static void
addresses_follow_the_nodes(void **state)
{
	(void) state;
	begin();
	add("s2");
	assert_int_equal(coordinator_set_addresses(&h, 2, slice_str("x:1,y:2"), &changed), ST_OK);
	assert_true(changed);
	assert_int_equal(coordinator_set_addresses(&h, 2, slice_str("x:1,y:2"), &changed), ST_OK);
	assert_false(changed);
	assert_int_equal(coordinator_set_addresses(&h, 2, slice_str("y:2,x:1"), &changed), ST_OK);
	assert_true(changed); /* another one leads */
	refused(coordinator_set_addresses(&h, 2, slice_str("h1:1"), &changed), "belongs to shard s1");
	refused(coordinator_set_addresses(&h, 7, slice_str("z:1"), &changed), "no shard 7");
	store_and_read();
	assert_true(slice_eq(coordinator_find(&h, slice_str("s2"))->addresses, slice_str("y:2,x:1")));
}

/* 1,000 shards, all slots apart: the most that hashed keys can come to. */
static void
nodes_that_are_down_are_stored(void **state)
{
	ShardInfo asked = { .addresses = slice_str("b:1,b:2,b:3") };
	Buf bytes = { 0 };

	(void) state;
	begin();
	asked.id = add("b");
	assert_int_equal(coordinator_set_addresses(&h, asked.id, asked.addresses, &changed), ST_OK);
	assert_true(coordinator_set_down(&h, asked.id, 2));
	assert_false(coordinator_set_down(&h, asked.id, 2));
	assert_false(coordinator_set_down(&h, 99, 1));
	assert_int_equal(coordinator_encode(&h, &bytes), ST_OK);
	assert_int_equal(coordinator_decode(&h, slice_buf(&bytes)), ST_OK);
	for (unsigned node_index = 0; node_index < 64; node_index++)
		assert_int_equal(coordinator_node_is_down(&h, &asked, node_index), node_index == 2);
	asked.addresses = slice_str("b:3,b:1,b:2");
	assert_false(coordinator_node_is_down(&h, &asked, 2));
	buf_free(&bytes);
}

static void
a_large_map_stays_below_400_kb(void **state)
{
	Buf bytes = { 0 };
	char name[32], address[128];
	uint16_t id;

	(void) state;
	begin();
	for (int i = 2; i <= 1000; i++) {
		snprintf(name, sizeof name, "shard%d", i);
		snprintf(address, sizeof address, "10.1.%d.%d:7400,10.2.%d.%d:7400,10.3.%d.%d:7400", i / 250, i % 250,
				 i / 250, i % 250, i / 250, i % 250);
		assert_int_equal(coordinator_add(&h, slice_str(name), slice_str(address), COORDINATOR_WEIGHT, &id),
						 ST_OK);
	}
	for (unsigned i = 0; i < 1000; i++)
		has((uint16_t) (i + 1), i * 16, i * 16 + 16, i + 1);
	assert_int_equal(coordinator_encode(&h, &bytes), ST_OK);
	assert_true(bytes.len < 400000 - 14 * (SHARD_SLOTS - 1001)); /* 14 bytes for each slot that is a range */
	buf_free(&bytes);
}

static int
end(void **state)
{
	(void) state;
	coordinator_free(&h);
	return 0;
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_shard_is_added_gets_a_range_and_is_removed),
		cmocka_unit_test(a_full_list_takes_a_move_when_another_has_ended),
		cmocka_unit_test(the_next_plan_has_the_moves_that_did_not_fit),
		cmocka_unit_test(a_move_that_a_later_one_overtakes_begins_again),
		cmocka_unit_test(the_coordinator_may_be_removed),
		cmocka_unit_test(what_cannot_be_is_refused),
		cmocka_unit_test(one_move_into_and_one_out_of_a_shard_at_a_time),
		cmocka_unit_test(a_shard_that_is_not_founded_gets_nothing),
		cmocka_unit_test(moves_that_are_in_vain_wait_again_or_end),
		cmocka_unit_test(older_news_change_nothing),
		cmocka_unit_test(a_reported_range_has_to_end_after_its_start),
		cmocka_unit_test(a_map_that_forgets_a_move_is_noticed),
		cmocka_unit_test(a_move_whose_range_went_elsewhere_is_dropped),
		cmocka_unit_test(a_map_alone_is_enough),
		cmocka_unit_test(what_is_cut_off_is_refused),
		cmocka_unit_test(addresses_follow_the_nodes),
		cmocka_unit_test(nodes_that_are_down_are_stored),
		cmocka_unit_test(a_large_map_stays_below_400_kb),
	};

	return cmocka_run_group_tests(tests, NULL, end);
}
