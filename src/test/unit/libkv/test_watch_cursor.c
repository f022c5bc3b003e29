/*
 * test_watch_cursor.c - the pieces of a watch's cursor: their text, and how they follow moves between shards.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "watch.h"
#include "watch_pages.h"

static Cursor cursor;
static Buf bytes, text;
static ShardMap map;

/* Shard 1 has the keys below "m", and shard 2 the others, since this move. */
static void
assign_by_map(uint64_t move)
{
	ShardInfo shards[] = { { .id = 1 }, { .id = 2 } };
	ShardRange ranges[] = { { .shard = 1 }, { .start = slice_str("m"), .shard = 2, .move = move } };

	assert_int_equal(buf_set(&map.shards.buf, slice_of(shards, sizeof shards)), ST_OK);
	assert_int_equal(buf_set(&map.ranges.buf, slice_of(ranges, sizeof ranges)), ST_OK);
	assert_int_equal(cursor_assign(&cursor, &map), ST_OK);
}

static void
begin(const char *from, bool initial, kv_range keys)
{
	Range r;

	cursor_free(&cursor);
	assert_int_equal(cursor_parse(&cursor, from, initial), ST_OK);
	assert_int_equal(range_of(&keys, &r), ST_OK);
	assert_int_equal(cursor_set_bounds(&cursor, PLACEMENT_ORDERED, &r), ST_OK);
	range_free(&r);
	assign_by_map(5);
}

static const char *
shown(void)
{
	assert_int_equal(cursor_format(&cursor, &text), ST_OK);
	return (const char *) text.data;
}

static const Piece *
piece_of(const char *key)
{
	size_t n;
	const Piece *p = cursor_pieces(&cursor, &n);

	while (slice_cmp(slice_of(p[n - 1].start, p[n - 1].start_len), slice_str(key)) > 0)
		n--;
	return &p[n - 1];
}

static Page
page_of(uint8_t flags, MadePiece piece)
{
	Page page;

	made_page(&bytes, 0, flags);
	made_piece(&bytes, piece);
	assert_int_equal(page_parse(slice_buf(&bytes), &page), ST_OK);
	return page;
}

static Status
says(uint16_t shard, uint8_t flags, MadePiece piece)
{
	Page page = page_of(flags, piece);
	bool advanced = false;

	return cursor_finish_page(&cursor, shard, &page, &advanced);
}

#define SAYS(shard, ...) assert_int_equal(says(shard, 0, (MadePiece){ __VA_ARGS__ }), ST_OK)

static void
text_is_read_as_it_is_written(void **state)
{
	static const char *const wrong[] = {
		"x",     "-1",     "1 ",     "1,",      "1,6d",        "1,6d:",       "1,:2",
		"1,6:2", "0,6d:2", "1,6d:0", "1,6d:2x", "1,6d:2,6d:3", "1,6d:2,61:3", "18446744073709551616"
	};

	(void) state;
	begin("7,6100:8,6d:18446744073709551615", false, (kv_range){ 0 });
	assert_string_equal(shown(), "7,6100:8,6d:18446744073709551615");
	begin("7", false, (kv_range){ 0 });
	assert_string_equal(shown(), "7");
	begin("7,63:8,70:9", false, (kv_range){ .prefix = kv_str("d") });
	assert_string_equal(shown(), "8");
	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
		cursor_free(&cursor);
		assert_int_equal(cursor_parse(&cursor, wrong[i], false), ST_USAGE);
	}
}

static void
there_is_no_cursor_before_all_initial_keys(void **state)
{
	(void) state;
	begin(NULL, true, (kv_range){ 0 });
	assert_int_equal(says(1, PROTO_PAGE_INITIAL | PROTO_PAGE_FRAGMENT, (MadePiece){ "", "m", 90, 0, 0, 0 }),
					 ST_OK);
	assert_int_equal(cursor_first_new(&cursor)->shard, 1);
	assert_int_equal(says(1, PROTO_PAGE_INITIAL, (MadePiece){ "", "m", 100, 0, 0, 0 }), ST_OK);
	assert_int_equal(cursor_first_new(&cursor)->shard, 2);
	assert_string_equal(shown(), "");
	assert_int_equal(says(2, PROTO_PAGE_INITIAL, (MadePiece){ "m", "", 200, 0, 0, 0 }), ST_OK);
	assert_string_equal(shown(), "100,6d:200");
}

static void
a_piece_is_handed_on(void **state)
{
	Page page;

	(void) state;
	begin("100,6d:200", false, (kv_range){ 0 });
	page = page_of(0, (MadePiece){ "g", "m", 150, PROTO_PIECE_HANDED_ON, 2, 6 });
	assert_int_equal(cursor_advance(&cursor, 1, &page, 121), ST_OK);
	assert_string_equal(shown(), "100,67:121,6d:200");
	assert_int_equal(cursor_advance(&cursor, 1, &page, 171), ST_OK);
	assert_string_equal(shown(), "100,67:150,6d:200");
	SAYS(1, "g", "m", 150, PROTO_PIECE_HANDED_ON, 2, 6);
	assert_int_equal(piece_of("h")->shard, 2);
	assert_true(piece_of("h")->reassigned);
	assert_int_equal(piece_of("a")->shard, 1);

	/* The target is not ready yet, and neither the source nor an old map takes the piece back. */
	SAYS(2, "g", "m", 150, PROTO_PIECE_COMING, 1, 6);
	SAYS(2, "g", "m", 150, PROTO_PIECE_ELSEWHERE, 1, 0);
	SAYS(1, "g", "m", 150, PROTO_PIECE_HERE, 0, 0);
	assign_by_map(5);
	assert_int_equal(piece_of("h")->shard, 2);
	SAYS(2, "g", "", 300, PROTO_PIECE_HERE, 0, 0);
	assert_false(piece_of("h")->lost);
	assert_string_equal(shown(), "100,67:300");
}

static void
moves_that_are_named_backwards_must_fall(void **state)
{
	(void) state;
	begin("100", false, (kv_range){ .prefix = kv_str("x") });
	SAYS(2, "m", "", 100, PROTO_PIECE_EARLIER, 1, 5);
	assert_int_equal(piece_of("x")->shard, 1);
	SAYS(1, "m", "", 100, PROTO_PIECE_EARLIER, 2, 4);
	assert_int_equal(says(2, 0, (MadePiece){ "m", "", 100, PROTO_PIECE_EARLIER, 1, 5 }), ST_SNAPSHOT_GONE);

	/* The earlier shard is removed, so the map leads to the same answer again. */
	begin("100", false, (kv_range){ .prefix = kv_str("x") });
	SAYS(2, "m", "", 100, PROTO_PIECE_EARLIER, 3, 5);
	assign_by_map(5);
	assert_int_equal(says(2, 0, (MadePiece){ "m", "", 100, PROTO_PIECE_EARLIER, 3, 5 }), ST_SNAPSHOT_GONE);
}

static void
two_shards_do_not_send_a_piece_back_and_forth(void **state)
{
	(void) state;
	begin(NULL, false, (kv_range){ .prefix = kv_str("x") });
	SAYS(2, "m", "", 0, PROTO_PIECE_COMING, 1, 7);
	assert_int_equal(piece_of("x")->shard, 1);
	SAYS(1, "m", "", 0, PROTO_PIECE_ELSEWHERE, 2, 7);
	assert_int_equal(piece_of("x")->shard, 1);
	assert_true(piece_of("x")->lost);
	assign_by_map(7);
	assert_int_equal(piece_of("x")->shard, 2);
}

static Status
check(uint16_t shard, MadePiece piece)
{
	Page page = page_of(0, piece);

	return cursor_check_page(&cursor, shard, &page);
}

static void
a_bare_version_is_that_of_one_shard(void **state)
{
	(void) state;
	begin("100", false, (kv_range){ 0 });
	assert_int_equal(check(1, (MadePiece){ "", "m", 150, PROTO_PIECE_HERE, 0, 0 }), ST_OK);
	assert_int_equal(check(2, (MadePiece){ "m", "", 100, PROTO_PIECE_EARLIER, 1, 5 }), ST_OK);
	assert_int_equal(check(2, (MadePiece){ "m", "", 150, PROTO_PIECE_HERE, 0, 0 }), ST_CROSS_SHARD);

	/* Two shards may reach the same version by chance. */
	SAYS(1, "", "m", 150, PROTO_PIECE_HERE, 0, 0);
	SAYS(2, "m", "", 150, PROTO_PIECE_HERE, 0, 0);
	assert_string_equal(shown(), "150,6d:150");
}

static int
free_all(void **state)
{
	(void) state;
	cursor_free(&cursor);
	shard_map_free(&map);
	buf_free(&bytes);
	buf_free(&text);
	return 0;
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(text_is_read_as_it_is_written),
		cmocka_unit_test(there_is_no_cursor_before_all_initial_keys),
		cmocka_unit_test(a_piece_is_handed_on),
		cmocka_unit_test(moves_that_are_named_backwards_must_fall),
		cmocka_unit_test(two_shards_do_not_send_a_piece_back_and_forth),
		cmocka_unit_test(a_bare_version_is_that_of_one_shard),
	};

	return cmocka_run_group_tests(tests, NULL, free_all);
}
