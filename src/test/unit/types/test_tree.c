/* test_tree.c - the weighted B+tree, compared with an array; its costs; damaged pages. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "../../lib/memory_parts.h"
#include "../../lib/seed.h"
#include "types/tree.h"

#define OK(call) assert_int_equal((call), ST_OK)
#define MODEL_MAX 600
#define KEYS 2000

/* An item's key is its number, and its value has `length` zeros. */
typedef struct Expected {
	uint64_t number, weight;
	size_t length;
} Expected;

static const uint8_t zeros[300];
static Expected model[MODEL_MAX + 4];
static size_t count;
static MemoryParts store;
static Tree tree;
static TreeCursor cursor;
static Prng dice;
static TypeLimits usual;

static int
set_up(void **state)
{
	(void) state;
	usual = type_limits;
	collection_use_parts(memory_parts_init(&store, TYPE_ZSET, 1));
	tree_init(&tree, &store.parts);
	cursor = tree_cursor(&tree);
	count = 0;
	prng_seed(&dice, seed_or(1));
	return 0;
}

static int
tear_down(void **state)
{
	(void) state;
	type_limits = usual;
	tree_cursor_free(&cursor);
	tree_free(&tree);
	memory_parts_free(&store);
	return 0;
}

static TreeItem
item_of(Expected e, uint8_t key[PART_NUMBER_SIZE])
{
	return (TreeItem){ part_number(e.number, key), slice_of(zeros, e.length), e.weight };
}

static void
remove_all(void)
{
	for (; count > 0; count--) {
		OK(tree_seek_first(&cursor));
		OK(tree_remove(&cursor));
	}
}

static uint64_t
position_of(size_t index)
{
	uint64_t sum = 0;

	for (size_t i = 0; i < index; i++)
		sum += model[i].weight;
	return sum;
}

static void
splice_model(size_t at, size_t old, const Expected *items, size_t n)
{
	memmove(model + at + n, model + at + old, (count - at - old) * sizeof *model);
	for (size_t i = 0; i < n; i++)
		model[at + i] = items[i];
	count = count - old + n;
}

static void
expect_at(size_t index)
{
	assert_int_equal(cursor.valid, index < count);
	assert_int_equal(cursor.position, position_of(index));
	if (index == count)
		return;
	assert_int_equal(part_number_of(cursor.item.key.data), model[index].number);
	assert_int_equal(cursor.item.value.len, model[index].length);
	assert_int_equal(cursor.item.weight, model[index].weight);
}

/* Through a head, in both directions, and with no part left over. */
static void
expect_all(void)
{
	uint64_t pages = 0;
	Buf head = { 0 };
	Reader r;

	OK(tree_put_root(&tree, &head));
	tree_free(&tree);
	r = reader_of(head.data, head.len);
	OK(tree_open(&tree, &store.parts, &r));
	assert_int_equal(reader_left(&r), 0);
	buf_free(&head);
	OK(tree_check(&tree, &pages));
	assert_int_equal(pages, store.live);
	assert_int_equal(tree_weight(&tree), position_of(count));
	OK(tree_seek_first(&cursor));
	for (size_t i = 0; i < count; i++) {
		expect_at(i);
		OK(tree_next(&cursor));
	}
	expect_at(count);
	OK(tree_seek_end(&cursor));
	for (size_t i = count; i > 0; i--) {
		OK(tree_previous(&cursor));
		expect_at(i - 1);
	}
	assert_int_equal(tree_previous(&cursor), ST_NOT_FOUND);
}

static Expected
draw(uint64_t number)
{
	return (Expected){ number, 1 + prng_below(&dice, prng_below(&dice, 4) == 0 ? 1000 : 2),
					   prng_below(&dice, prng_below(&dice, 20) == 0 ? sizeof zeros : 8) };
}

/* Insert or replace an item. A replacement is several equal items at times. */
static void
put_by_key(void)
{
	Expected e = draw(prng_below(&dice, KEYS)), several[4] = { e, e, e, e };
	uint8_t key[PART_NUMBER_SIZE];
	TreeItem item = item_of(e, key), items[4] = { item, item, item, item };
	size_t at = 0, n = 1 + prng_below(&dice, 4);
	bool there;

	while (at < count && model[at].number < e.number)
		at++;
	there = at < count && model[at].number == e.number;
	assert_int_equal(tree_find(&cursor, item.key), there ? ST_OK : ST_NOT_FOUND);
	expect_at(at);
	if (there)
		items[0].key = cursor.item.key;
	OK(there ? tree_replace(&cursor, items, (int) n) : tree_insert(&cursor, item));
	splice_model(at, there, several, there ? n : 1);
}

static void
remove_by_position(void)
{
	size_t at = prng_below(&dice, count), n = 1;

	if (prng_below(&dice, 100) == 0) {
		n = prng_below(&dice, count - at + 1);
		OK(tree_remove_between(&tree, position_of(at), position_of(at + n)));
	} else {
		OK(tree_seek_position(&cursor, position_of(at) + prng_below(&dice, model[at].weight)));
		expect_at(at);
		OK(tree_remove(&cursor));
	}
	splice_model(at, n, NULL, 0);
}

/* The tree grows and shrinks in turn. */
static void
change_at_random(int steps)
{
	for (int step = 0; step < steps; step++) {
		bool grows = prng_below(&dice, 10) < (step / 1000 % 2 == 0 ? 8 : 2);

		if (count == 0 || (grows && count < MODEL_MAX))
			put_by_key();
		else
			remove_by_position();
		if (step % 100 == 0)
			expect_all();
	}
	expect_all();
}

static void
agrees_with_an_array(void **state)
{
	static const size_t sizes[][2] = { { 1, 4 }, { 64, 4 }, { 512, 8 } };

	(void) state;
	for (size_t i = 0; i < sizeof sizes / sizeof *sizes; i++) {
		type_limits.page_bytes = sizes[i][0];
		type_limits.page_items = sizes[i][1];
		change_at_random(5000);
	}
	remove_all();
	expect_all();
}

static void
build(uint64_t n, bool modelled)
{
	TreeBuilder b = { .tree = &tree };
	uint8_t key[PART_NUMBER_SIZE];

	for (uint64_t i = 0; i < n; i++) {
		Expected e = modelled ? draw(i * 7) : (Expected){ i, 1, 12 };

		if (modelled)
			model[count++] = e;
		OK(tree_build_add(&b, item_of(e, key)));
	}
	OK(tree_build_finish(&b));
	tree_build_free(&b);
}

static void
builds_write_each_page_once(void **state)
{
	(void) state;
	type_limits.page_bytes = 64;
	type_limits.page_items = 4;
	for (uint64_t n = 0; n < 300; n += 1 + n / 40) {
		remove_all();
		store.reads = store.writes = 0;
		build(n, true);
		assert_int_equal(store.reads, 0);
		assert_int_equal(store.writes, store.live);
		expect_all();
		change_at_random(10);
	}
}

static void
a_tree_shrinks_with_its_items(void **state)
{
	uint64_t pages = 0;

	(void) state;
	build(20000, false);
	store.reads = 0;
	OK(tree_seek_position(&cursor, 12345));
	assert_int_equal(part_number_of(cursor.item.key.data), 12345);
	assert_in_range(store.reads, 2, 3);
	for (uint64_t kept = 1; kept <= 200; kept++)
		OK(tree_remove_between(&tree, kept, kept + 99));
	OK(tree_check(&tree, &pages));
	assert_int_equal(tree_weight(&tree), 200);
	assert_in_range(pages, 1, 40);
}

/* Each cut page is refused. A changed byte is refused, or it lies in a key or a value. */
static void
damage_is_reported(void **state)
{
	uint8_t room[PART_NUMBER_SIZE], copy[1024];
	Slice name = part_number(1, room), page;
	uint64_t pages = 0;
	size_t refused = 0;

	(void) state;
	build(100, false);
	OK(parts_need(&store.parts, PART_PAGE, name, &page));
	for (size_t i = 0; i < page.len; i++) {
		OK(parts_put(&store.parts, PART_PAGE, name, slice_of(page.data, i)));
		assert_int_equal(tree_seek_first(&cursor), ST_CORRUPT);
		memcpy(copy, page.data, page.len);
		copy[i] ^= 0x81;
		OK(parts_put(&store.parts, PART_PAGE, name, slice_of(copy, page.len)));
		refused += tree_check(&tree, &pages) == ST_CORRUPT;
	}
	assert_true(refused >= 3 * (size_t) page.data[1]);
	OK(parts_delete(&store.parts, PART_PAGE, name));
	assert_int_equal(tree_seek_first(&cursor), ST_CORRUPT);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(agrees_with_an_array, set_up, tear_down),
		cmocka_unit_test_setup_teardown(builds_write_each_page_once, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_tree_shrinks_with_its_items, set_up, tear_down),
		cmocka_unit_test_setup_teardown(damage_is_reported, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
