/* test_list.c - lists, compared with an array; what a queue and an index cost; damaged heads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "../../lib/memory_parts.h"
#include "../../lib/seed.h"
#include "types/list.h"

#define OK(call) assert_int_equal((call), ST_OK)
#define MODEL_MAX 400

/* An element is so many bytes of this text. */
static const char text[] = "the elements of this test are told apart by their lengths, which begin at zero";
static size_t model[MODEL_MAX + 16], count;
static MemoryParts store;
static Collection *list;
static Prng dice;
static TypeLimits usual;

static int
set_up(void **state)
{
	(void) state;
	/* test_packed.c has the packed form. */
	type_limits.packed_elements = 0;
	usual = type_limits;
	list = memory_parts_init(&store, TYPE_LIST, 1);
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

static size_t
below(size_t n)
{
	return (size_t) prng_below(&dice, n);
}

static Slice
draw_element(void)
{
	return slice_of(text, below(20) > 0 ? below(7) : below(sizeof text));
}

static void
model_insert(size_t index, Slice element)
{
	memmove(model + index + 1, model + index, (count++ - index) * sizeof *model);
	model[index] = element.len;
}

static void
model_remove(size_t first, size_t n)
{
	count -= n;
	memmove(model + first, model + first + n, (count - first) * sizeof *model);
}

static Status
compare_element(void *visited, uint64_t index, Slice element)
{
	++*(size_t *) visited;
	assert_true(slice_eq(element, slice_of(text, model[index])));
	return ST_OK;
}

static void
remove_matches(void)
{
	const ListSearch search = { .element = draw_element(), .from = (ListEnd) below(2), .matches = below(4) };
	uint64_t removed, expected = 0;

	OK(list_remove_matches(list, &search, &removed));
	for (size_t seen = 0; seen < count && (search.matches == 0 || expected < search.matches);) {
		size_t index = search.from == LIST_LEFT ? seen : count - 1 - seen;

		if (model[index] == search.element.len) {
			model_remove(index, 1);
			expected++;
		} else
			seen++;
	}
	assert_int_equal(removed, expected);
}

static void
change_at_random(void)
{
	size_t what = count < MODEL_MAX ? below(40) : 39, index = below(count + 1);
	Slice element = draw_element();

	if (what < 16) {
		OK(list_push(list, (ListEnd) (what % 2), &element, 1));
		model_insert(what % 2 == LIST_LEFT ? 0 : count, element);
	} else if (what < 28) {
		OK(list_insert(list, index, element));
		model_insert(index, element);
	} else if (what < 32 && index < count) {
		OK(list_set(list, index, element));
		model[index] = element.len;
	} else if (what == 32) {
		remove_matches();
	} else {
		size_t most = what == 39 && below(8) == 0 ? count : count > 0, left = below(most + 1);
		size_t right = below(most - left + 1);

		OK(list_trim(list, left, right));
		model_remove(count - right, right);
		model_remove(0, left);
	}
}

/* The sweeper comes at any time, and must find no element that is in use. After it, no part is left over. */
static void
compare_all(void)
{
	size_t visited = 0;
	uint64_t parts;
	bool sweeps = below(10) == 0;

	memory_parts_next_command(&store);
	if (sweeps)
		memory_parts_sweep(&store);
	assert_int_equal(list->count, count);
	OK(list_walk(list, (ListEnd) below(2), 0, count, compare_element, &visited));
	assert_int_equal(visited, count);
	OK(collection_verify(list, &parts));
	if (sweeps)
		assert_int_equal(parts, store.live);
}

static void
agrees_with_an_array(void **state)
{
	const TypeLimits tiny = {
		.inline_elements = 4, .inline_bytes = 64, .page_bytes = 64, .page_items = 4, .drop_parts = 2
	};

	(void) state;
	for (int round = 0; round < 12; round++) {
		type_limits = round % 3 == 0 ? usual : tiny;
		memory_parts_free(&store);
		list = memory_parts_init(&store, TYPE_LIST, 1);
		count = 0;
		for (int i = 0; i < 700; i++) {
			change_at_random();
			compare_all();
		}
	}
}

static void
a_large_trim_leaves_its_elements_to_the_sweeper(void **state)
{
	const Slice element = slice_str("e");

	(void) state;
	for (int i = 0; i < 2000; i++)
		OK(list_push(list, LIST_RIGHT, &element, 1));
	store.reads = store.writes = 0;
	OK(list_trim(list, 1000, 990));
	assert_int_equal(store.reads + store.deletes, 0);
	assert_int_equal(store.writes, 2);
	OK(list_push(list, LIST_LEFT, &element, 1)); /* neither may get a number of the trash */
	OK(list_push(list, LIST_RIGHT, &element, 1));
	memory_parts_sweep(&store);
	assert_int_equal(store.live, 12);
}

/* ---- costs, on parts that all have one value and take no memory. There are no pages then. */

static uint64_t calls;

static Status
get_any(Parts *p, PartKind kind, Slice name, Slice *value)
{
	(void) p;
	(void) name;
	assert_int_equal(kind, PART_ELEMENT);
	calls++;
	*value = slice_str("e");
	return ST_OK;
}

static Status
remove_any(Parts *p, PartKind kind, Slice name)
{
	Slice value;

	return get_any(p, kind, name, &value);
}

static Status
put_any(Parts *p, PartKind kind, Slice name, Slice value)
{
	return get_any(p, kind, name, &value);
}

static Status
ignore_element(void *arg, uint64_t index, Slice element)
{
	(void) arg;
	(void) index;
	(void) element;
	return ST_OK;
}

static void
count_calls(void)
{
	static const PartsOps ops = { get_any, put_any, remove_any };

	type_limits.inline_elements = 0;
	store.parts.ops = &ops;
}

static void
a_queue_costs_the_same_after_a_million_elements(void **state)
{
	const Slice elements[] = { slice_str("e"), slice_str("e") };
	size_t head;

	(void) state;
	count_calls();
	OK(list_push(list, LIST_LEFT, elements, 2));
	head = list->body.len;
	for (int i = 0; i < 1000000; i++) {
		calls = 0;
		OK(list_push(list, LIST_LEFT, elements, 1));
		OK(list_walk(list, LIST_RIGHT, 0, 1, ignore_element, NULL));
		OK(list_trim(list, 0, 1));
		assert_true(calls == 3 && list->body.len == head);
	}
}

static void
an_index_costs_one_read_among_ten_million(void **state)
{
	static Slice elements[1000];

	(void) state;
	count_calls();
	for (uint64_t size = 1000000; size <= 10000000; size *= 10) {
		while (list->count < size)
			OK(list_push(list, (ListEnd) below(2), elements, sizeof elements / sizeof *elements));
		calls = 0;
		OK(list_walk(list, LIST_LEFT, below(size), 1, ignore_element, NULL));
		assert_int_equal(calls, 1);
	}
}

/* With parts of its own: every second element is inserted, and so is a run. */
static void
an_index_among_many_runs_reads_a_few_pages(void **state)
{
	const Slice element = slice_str("e");

	(void) state;
	for (int i = 0; i < 10000; i++)
		OK(list_push(list, LIST_RIGHT, &element, 1));
	for (uint64_t i = 1; i < 20000; i += 2)
		OK(list_insert(list, i, element));
	store.reads = 0;
	OK(list_walk(list, LIST_LEFT, 12345, 1, ignore_element, NULL));
	assert_in_range(store.reads, 2, 4);
}

static void
a_damaged_head_is_refused_or_harmless(void **state)
{
	const Slice elements[] = { slice_str("a"), slice_str("bc"), slice_str("") };
	uint64_t parts;

	(void) state;
	for (int form = 0; form < 2; form++) {
		size_t refused = 0;

		type_limits.inline_elements = form == 0 ? 128 : 0;
		OK(list_push(list, LIST_RIGHT, elements, 3));
		OK(list_insert(list, 1, elements[0]));
		for (size_t bit = 0; bit < 8 * list->body.len; bit++) {
			Status st;

			list->body.data[bit / 8] ^= (uint8_t) (1 << bit % 8);
			st = collection_verify(list, &parts);
			assert_true(st == ST_OK || st == ST_CORRUPT);
			refused += st == ST_CORRUPT;
			list->body.data[bit / 8] ^= (uint8_t) (1 << bit % 8);
		}
		assert_true(refused > 2 * list->body.len);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(agrees_with_an_array, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_large_trim_leaves_its_elements_to_the_sweeper, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_queue_costs_the_same_after_a_million_elements, set_up, tear_down),
		cmocka_unit_test_setup_teardown(an_index_costs_one_read_among_ten_million, set_up, tear_down),
		cmocka_unit_test_setup_teardown(an_index_among_many_runs_reads_a_few_pages, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_damaged_head_is_refused_or_harmless, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
