/* test_stream.c - streams and their groups, compared with arrays; ids as text; what a search costs; damaged heads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>

#include "../../lib/memory_parts.h"
#include "../../lib/seed.h"
#include "types/stream.h"

#define OK(call) assert_int_equal((call), ST_OK)
#define IDS 300
#define NAMES 3

/* Of groups and of consumers, in their order. */
static const char *const names[NAMES] = { "", "a", "ab" };

typedef struct ModelGroup {
	bool there, has[NAMES];
	int owner[IDS]; /* 1 + the index of a consumer; 0: the entry is not pending */
} ModelGroup;

static bool present[IDS];
static ModelGroup groups[NAMES];
static size_t added;
static MemoryParts store;
static Stream stream;
static Prng dice;
static TypeLimits usual;

static int
set_up(void **state)
{
	(void) state;
	usual = type_limits;
	prng_seed(&dice, seed_or(1));
	return stream_open(&stream, memory_parts_init(&store, TYPE_STREAM, 1));
}

static int
tear_down(void **state)
{
	(void) state;
	type_limits = usual;
	stream_close(&stream);
	memory_parts_free(&store);
	return 0;
}

static size_t
below(size_t n)
{
	return (size_t) prng_below(&dice, n);
}

static StreamId
id_of(size_t i)
{
	return (StreamId){ 1 + i / 3, i % 3 == 2 ? UINT64_MAX : i % 3 };
}

static void
append(size_t i)
{
	const Slice strings[] = { slice_str("field"), slice_of(&i, sizeof i) };
	Buf pairs = { 0 };

	OK(stream_pairs_encode(strings, 1, &pairs));
	OK(stream_append(&stream, &(StreamEntry){ id_of(i), slice_buf(&pairs) }));
	assert_int_equal(stream_append(&stream, &(StreamEntry){ id_of(i), slice_buf(&pairs) }), ST_BAD_REQUEST);
	buf_free(&pairs);
}

static void
next_command(void)
{
	OK(stream_store(&stream));
	stream_close(&stream);
	memory_parts_next_command(&store);
	OK(stream_open(&stream, &store.collection));
}

static void
change_entries(void)
{
	size_t what = below(20), i = below(added + 1), n = below(store.collection.count / 2 + 1);

	if (what < 15 && added < IDS - 1) {
		append(added);
		present[added++] = true;
	} else if (what < 19) {
		assert_int_equal(stream_delete(&stream, id_of(i)), present[i] ? ST_OK : ST_NOT_FOUND);
		present[i] = false;
	} else {
		OK(stream_trim(&stream, n));
		for (i = 0; n > 0; present[i++] = false)
			n -= present[i];
	}
}

static void
change_consumer(const StreamGroup *g, ModelGroup *m)
{
	size_t which = below(NAMES), i = below(40), what = below(30);
	StreamConsumer c = { .name = slice_str(names[which]) };

	assert_int_equal(stream_consumer_find(&stream, g, c.name, &c), m->has[which] ? ST_OK : ST_NOT_FOUND);
	OK(stream_consumer_put(&stream, g, &c));
	m->has[which] = what > 0;
	if (what == 0) {
		OK(stream_consumer_delete(&stream, g, &c));
		for (i = 0; i < IDS; i++)
			m->owner[i] = m->owner[i] == (int) which + 1 ? 0 : m->owner[i];
	} else if (what < 8) {
		assert_int_equal(stream_pending_delete(&stream, g, id_of(i)),
						 m->owner[i] != 0 ? ST_OK : ST_NOT_FOUND);
		m->owner[i] = 0;
	} else {
		OK(stream_pending_put(&stream, g, &(StreamPending){ id_of(i), c.number, 1000 + i, which }));
		m->owner[i] = (int) which + 1;
	}
}

static void
change_groups(void)
{
	size_t which = below(NAMES);
	ModelGroup *m = &groups[which];
	StreamGroup g = { .name = slice_str(names[which]), .entries_read = STREAM_READ_UNKNOWN };

	assert_int_equal(stream_group_find(&stream, g.name, &g), m->there ? ST_OK : ST_NOT_FOUND);
	assert_int_equal(g.entries_read, STREAM_READ_UNKNOWN);
	OK(stream_group_put(&stream, &g));
	m->there = true;
	if (below(100) > 0) {
		change_consumer(&g, m);
		return;
	}
	OK(stream_group_delete(&stream, &g));
	*m = (ModelGroup){ 0 };
}

static void
compare_entries(void)
{
	uint64_t before = 0, rank;
	StreamEntry e;
	Reader strings;

	for (size_t i = 0; i <= added; before += present[i++]) {
		assert_int_equal(stream_find(&stream, id_of(i), &rank, &e), present[i] ? ST_OK : ST_NOT_FOUND);
		assert_int_equal(rank, before);
		if (!present[i])
			continue;
		assert_int_equal(stream_pairs_open(e.pairs, &strings), 1);
		assert_true(slice_eq(item_take_string(&strings), slice_str("field")));
		assert_true(slice_eq(item_take_string(&strings), slice_of(&i, sizeof i)));
	}
	assert_int_equal(store.collection.count, before);
	assert_int_equal(stream.counters.entries_added, added);
}

/* owner 0: of the whole group. */
static void
compare_pending(const StreamGroup *g, const ModelGroup *m, int owner, uint64_t consumer)
{
	StreamId from = STREAM_ID_MIN;
	uint64_t index = 0, n;
	StreamPending p, same;
	Slice name;

	for (size_t i = 0; i < IDS; i++) {
		if (m->owner[i] == 0 || (owner != 0 && m->owner[i] != owner))
			continue;
		OK(stream_pending_from(&stream, g, consumer, from, &p));
		OK(stream_pending_at(&stream, g, consumer, index++, &same));
		assert_memory_equal(&p, &same, sizeof p);
		assert_true(stream_id_cmp(p.id, id_of(i)) == 0 && p.delivered_ms == 1000 + i);
		OK(stream_consumer_name(&stream, g, p.consumer, &name));
		assert_true(slice_eq(name, slice_str(names[m->owner[i] - 1])));
		from = p.id;
		assert_true(stream_id_next(&from));
	}
	assert_int_equal(stream_pending_from(&stream, g, consumer, from, &p), ST_NOT_FOUND);
	OK(stream_pending_count(&stream, g, consumer, &n));
	assert_int_equal(n, index);
}

static void
compare_group(const StreamGroup *g, const ModelGroup *m)
{
	uint64_t index = 0, n;
	StreamConsumer c;

	compare_pending(g, m, 0, STREAM_ANY_CONSUMER);
	for (int i = 0; i < NAMES; i++) {
		if (!m->has[i])
			continue;
		OK(stream_consumer_at(&stream, g, index++, &c));
		assert_true(slice_eq(c.name, slice_str(names[i])));
		compare_pending(g, m, i + 1, c.number);
	}
	OK(stream_consumer_count(&stream, g, &n));
	assert_int_equal(n, index);
}

static void
compare_all(void)
{
	uint64_t index = 0, n;
	StreamGroup g;

	memory_parts_sweep(&store);
	compare_entries();
	for (int i = 0; i < NAMES; i++) {
		if (!groups[i].there)
			continue;
		OK(stream_group_at(&stream, index++, &g));
		assert_true(slice_eq(g.name, slice_str(names[i])));
		compare_group(&g, &groups[i]);
	}
	OK(stream_group_count(&stream, &n));
	assert_int_equal(n, index);
	OK(collection_verify(&store.collection, &n));
	assert_int_equal(n, store.live);
}

static void
agrees_with_arrays(void **state)
{
	(void) state;
	type_limits = (TypeLimits){
		.inline_elements = 8, .inline_bytes = 999, .page_bytes = 64, .page_items = 4, .drop_parts = 8
	};
	for (int i = 0; i < 3000; i++) {
		if (i < 40 || below(8) == 0)
			change_entries();
		else
			change_groups();
		next_command();
		if (i < 40 || i % 25 == 0)
			compare_all();
	}
}

static void
ids_are_read_as_redis_does(void **state)
{
	static const char *const wrong[] = {
		"", "-", "+", "1-", "-1", "1-2-3", "1 ", "x", "18446744073709551616"
	};
	char text[ITEM_TEXT_MAX];
	StreamId id;

	(void) state;
	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++)
		assert_false(stream_id_parse(slice_str(wrong[i]), 0, &id));
	assert_true(stream_id_parse(slice_str(" +007"), 5, &id) && id.ms == 7 && id.seq == 5);
	assert_true(stream_id_parse(stream_id_text(STREAM_ID_MAX, text), 0, &id));
	assert_false(stream_id_next(&id));
	id = (StreamId){ 1, 0 };
	assert_true(stream_id_previous(&id) && id.ms == 0 && id.seq == UINT64_MAX);
}

static void
the_newest_entries_are_found_first(void **state)
{
	const size_t n = 50000;
	uint64_t rank;

	(void) state;
	for (size_t i = 0; i < n; i++)
		append(i);
	store.reads = 0;
	OK(stream_rank_after(&stream, id_of(n - 1), &rank));
	assert_true(rank == n && store.reads == 0);
	OK(stream_rank_after(&stream, id_of(n - 3), &rank));
	assert_true(rank == n - 2 && store.reads <= 4);
	store.reads = 0;
	OK(stream_rank(&stream, id_of(17), &rank));
	assert_true(rank == 17 && store.reads <= 32);
	for (size_t i = 1000; i < n; i += 1009) { /* a reader that lags */
		store.reads = 0;
		OK(stream_rank(&stream, id_of(i), &rank));
		assert_int_equal(rank, i);
		assert_in_range(store.reads, 0, 8);
	}
}

static void
a_damaged_head_is_refused_or_harmless(void **state)
{
	StreamGroup g = { .name = slice_str("g") };
	StreamConsumer c = { .name = slice_str("c") };
	Buf *body = &store.collection.body;
	size_t refused = 0;
	uint64_t parts;

	(void) state;
	append(0);
	OK(stream_group_put(&stream, &g));
	OK(stream_consumer_put(&stream, &g, &c));
	OK(stream_pending_put(&stream, &g, &(StreamPending){ id_of(0), c.number, 1, 1 }));
	next_command();
	for (size_t bit = 0; bit < 8 * body->len; bit++) {
		Status st;

		body->data[bit / 8] ^= (uint8_t) (1 << bit % 8);
		st = collection_verify(&store.collection, &parts);
		assert_true(st == ST_OK || st == ST_CORRUPT);
		refused += st == ST_CORRUPT;
		body->data[bit / 8] ^= (uint8_t) (1 << bit % 8);
	}
	assert_true(refused > 4 * body->len);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(agrees_with_arrays, set_up, tear_down),
		cmocka_unit_test(ids_are_read_as_redis_does),
		cmocka_unit_test_setup_teardown(the_newest_entries_are_found_first, set_up, tear_down),
		cmocka_unit_test_setup_teardown(a_damaged_head_is_refused_or_harmless, set_up, tear_down),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
