/*
 * test_fields.c - hashes and sets compared with an array, and what their operations cost.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "../../lib/memory_parts.h"
#include "common/integer.h"
#include "types/fields.h"
#include "types/table.h"

#define OK(call) assert_int_equal((call), ST_OK)
#define FIELDS 90
#define VALUE_MAX 1200

static MemoryParts memory;
static Collection *c;
static TypeLimits usual_limits;
static uint8_t filler[VALUE_MAX + UINT8_MAX];

static int
set_up(void **state)
{
	(void) state;
	/* test_packed.c has the packed form. */
	type_limits.packed_elements = 0;
	usual_limits = type_limits;
	for (size_t i = 0; i < sizeof filler; i++)
		filler[i] = (uint8_t) i;
	c = memory_parts_init(&memory, TYPE_SET, 1);
	return 0;
}

static int
tear_down(void **state)
{
	(void) state;
	type_limits = usual_limits;
	memory_parts_free(&memory);
	return 0;
}

static void
begin_again(CollectionType type, uint64_t seed)
{
	memory_parts_free(&memory);
	c = memory_parts_init(&memory, type, seed);
}

/* Integers, words, the empty string, and fields that differ only after the bytes that a digest keeps. */
static Slice
field_of(int i)
{
	static char text[128];
	int len = i % 3 == 0   ? snprintf(text, sizeof text, "%d", 50 - i)
			  : i % 9 == 1 ? snprintf(text, sizeof text, "%0*d", 55 + i / 4, i)
						   : snprintf(text, sizeof text, "f%d", i);

	return slice_of(text, i == 2 ? 0 : (size_t) len);
}

static int
number_of(Slice field)
{
	int i = 0;

	while (i < FIELDS && !slice_eq(field, field_of(i)))
		i++;
	assert_in_range(i, 0, FIELDS - 1);
	return i;
}

typedef struct Model {
	bool there[FIELDS], seen[FIELDS];
	Slice value[FIELDS];
} Model;

static Status
see(void *arg, const Element *e)
{
	Model *m = arg;
	int i = number_of(e->member);

	assert_true(m->there[i] && !m->seen[i] && slice_eq(e->value, m->value[i]));
	m->seen[i] = true;
	return ST_OK;
}

static void
check_all(Model *m)
{
	uint64_t parts;

	memset(m->seen, 0, sizeof m->seen);
	OK(collection_each(c, 0, c->count, see, m));
	assert_memory_equal(m->seen, m->there, sizeof m->seen);
	OK(collection_verify(c, &parts));
	assert_int_equal(parts, memory.live);
}

static void
random_step(Model *m, Prng *g, int fields)
{
	int i = (int) prng_below(g, (uint64_t) fields);
	uint64_t action = prng_below(g, 10), longest = prng_below(g, 40) == 0 ? VALUE_MAX : 12;
	Slice s;

	assert_int_equal(fields_get(c, field_of(i), &s), m->there[i] ? ST_OK : ST_NOT_FOUND);
	assert_true(!m->there[i] || slice_eq(s, m->value[i]));
	if (action < 6) {
		m->value[i] =
			slice_of(filler + prng_below(g, UINT8_MAX), c->type == TYPE_HASH ? prng_below(g, longest) : 0);
		OK(fields_put(c, field_of(i), m->value[i]));
	} else if (action < 9 || c->count == 0) {
		OK(fields_remove(c, field_of(i)));
	} else {
		OK(fields_pop(c, &s));
		i = number_of(s);
		assert_true(m->there[i]);
	}
	m->there[i] = action < 6;
}

static void
agrees_with_an_array(void **state)
{
	Prng g;

	(void) state;
	prng_seed(&g, 1);
	for (int round = 0; round < 24; round++) {
		Model m = { 0 };

		type_limits.inline_elements = round % 4 < 2 ? 4 : usual_limits.inline_elements;
		type_limits.inline_bytes = round % 4 < 2 ? 64 : usual_limits.inline_bytes;
		begin_again(round % 2 == 0 ? TYPE_HASH : TYPE_SET, (uint64_t) round);
		for (int step = 0; step < 600; step++) {
			random_step(&m, &g, round % 3 == 0 ? 6 : FIELDS);
			memory_parts_next_command(&memory);
			if (step % 40 == 0)
				check_all(&m);
		}
		check_all(&m);
	}
}

/* Of the deadlines from `from` on. UINT64_MAX: there is none. */
static uint64_t
earliest_from(const uint64_t *deadlines, uint64_t from)
{
	uint64_t earliest = UINT64_MAX;

	for (int i = 0; i < FIELDS; i++)
		if (deadlines[i] != 0 && deadlines[i] >= from && deadlines[i] < earliest)
			earliest = deadlines[i];
	return earliest;
}

/* Many fields share a deadline, and its bytes differ in more than one place. */
static uint64_t
random_deadline(Prng *g)
{
	return prng_below(g, 40) * UINT64_C(1000003);
}

static void
change_a_field(Model *m, uint64_t *deadlines, Prng *g, int i)
{
	uint64_t action = prng_below(g, 10);

	if (action < 5 && m->there[i]) {
		deadlines[i] = action == 0 ? 0 : random_deadline(g);
		OK(fields_set_deadline(c, field_of(i), deadlines[i]));
		return;
	}
	m->there[i] = action < 9;
	m->value[i] = slice_of(filler, prng_below(g, 20) == 0 ? VALUE_MAX : prng_below(g, 12));
	if (action == 9)
		OK(fields_remove(c, field_of(i)));
	else
		OK((action == 8 ? fields_put : fields_put_value)(c, field_of(i), m->value[i]));
	if (action >= 8)
		deadlines[i] = 0;
}

/* Returns the field that is due first, or -1. */
static int
check_first_due(const uint64_t *deadlines, uint64_t from, uint64_t until)
{
	uint64_t expected = earliest_from(deadlines, from), deadline = 0;
	Slice field = { 0 };

	assert_int_equal(fields_first_due(c, from, until, &field, &deadline),
					 expected <= until ? ST_OK : ST_NOT_FOUND);
	if (expected > until)
		return -1;
	assert_int_equal(deadline, expected);
	assert_int_equal(deadlines[number_of(field)], expected);
	return number_of(field);
}

static void
random_step_with_deadlines(Model *m, uint64_t *deadlines, Prng *g, int fields)
{
	int i = (int) prng_below(g, (uint64_t) fields);
	uint64_t deadline, from = random_deadline(g);

	OK(fields_deadline(c, field_of(i), &deadline));
	assert_int_equal(deadline, deadlines[i]);
	change_a_field(m, deadlines, g, i);
	i = check_first_due(deadlines, from, random_deadline(g));
	if (i >= 0 && prng_below(g, 10) == 0) {
		OK(fields_remove(c, field_of(i)));
		m->there[i] = false;
		deadlines[i] = 0;
	}
	assert_int_equal(fields_earliest(c), earliest_from(deadlines, 0));
}

/* As a move to a shard whose log time differs does it. */
static void
shift_all(uint64_t *deadlines, int64_t by)
{
	Buf head = { 0 };

	OK(head_encode(c, &head));
	OK(fields_shift_head(&head, by));
	OK(collection_load(c, slice_buf(&head)));
	buf_free(&head);
	for (int i = 0; i < FIELDS; i++)
		deadlines[i] += deadlines[i] != 0 ? (uint64_t) by : 0;
}

static void
deadlines_agree_with_an_array(void **state)
{
	Prng g;

	(void) state;
	prng_seed(&g, 2);
	for (int round = 0; round < 12; round++) {
		uint64_t deadlines[FIELDS] = { 0 };
		Model m = { 0 };

		type_limits.page_bytes = round % 2 == 0 ? 64 : usual_limits.page_bytes;
		type_limits.page_items = round % 2 == 0 ? 4 : usual_limits.page_items;
		begin_again(TYPE_HASH, (uint64_t) round);
		for (int step = 0; step < 1500; step++) {
			random_step_with_deadlines(&m, deadlines, &g, round % 3 == 0 ? 6 : FIELDS);
			memory_parts_next_command(&memory);
			if (step % 50 == 0)
				check_all(&m);
			if (step % 400 == 200)
				shift_all(deadlines, round % 4 < 2 ? 77 : -77);
		}
		for (int i; (i = check_first_due(deadlines, 0, UINT64_MAX - 1)) >= 0; deadlines[i] = 0) {
			OK(fields_remove(c, field_of(i)));
			m.there[i] = false;
		}
		assert_false(fields_have_deadlines(c));
		check_all(&m); /* no part of a deadline is left */
	}
}

static Slice
decimal(uint64_t n)
{
	static char text[INTEGER_TEXT_MAX];

	return slice_of(text, integer_format_u64(n, text));
}

static void
fill_up_to(uint64_t count)
{
	for (uint64_t i = 0; c->count < count; i++) {
		OK(fields_put(c, decimal(i), slice_str("")));
		parts_forget(c->parts);
	}
}

static Status
append_member(void *arg, const Element *e)
{
	return buf_printf(arg, "%.*s ", (int) e->member.len, (const char *) e->member.data);
}

static void
an_inline_set_has_its_integers_first_and_in_order(void **state)
{
	static const char *const members[] = { "b", "10", "-3", "007", "2", "a", "10" };
	Buf text = { 0 };

	(void) state;
	for (size_t i = 0; i < sizeof members / sizeof *members; i++)
		OK(fields_put(c, slice_str(members[i]), slice_str("")));
	OK(collection_each(c, 0, c->count, append_member, &text));
	assert_true(slice_eq(slice_buf(&text), slice_str("-3 2 10 b 007 a ")));
	assert_int_equal(memory.writes, 0);
	buf_free(&text);
}

/* With KVD_SOAK=1 the set grows to ten million members. That takes 3 GB. */
static void
a_pop_costs_the_same_in_a_set_of_any_size(void **state)
{
	const uint64_t pops = 200, most = getenv("KVD_SOAK") != NULL ? 10000000 : 100000;
	Slice member;

	(void) state;
	for (uint64_t count = 1000; count <= most; count *= 10) {
		fill_up_to(count);
		memory.reads = memory.writes = memory.deletes = 0;
		for (uint64_t i = 0; i < pops; i++)
			OK(fields_pop(c, &member));
		assert_in_range(memory.reads, 3 * pops, 4 * pops);
		assert_in_range(memory.writes + memory.deletes, 3 * pops, 4 * pops);
	}
}

static void
each_member_is_popped_first_equally_often(void **state)
{
	enum { MEMBERS = 6, ROUNDS = 3000 };

	(void) state;
	for (type_limits.inline_elements = 2; type_limits.inline_elements < 100;
		 type_limits.inline_elements *= 10) {
		int times[MEMBERS] = { 0 };
		Slice member;

		for (uint64_t round = 0; round < ROUNDS; round++) {
			begin_again(TYPE_SET, round);
			fill_up_to(MEMBERS);
			OK(fields_pop(c, &member));
			times[member.data[0] - '0']++;
		}
		for (int i = 0; i < MEMBERS; i++)
			assert_in_range(times[i], ROUNDS / MEMBERS - 100, ROUNDS / MEMBERS + 100);
	}
}

static void
a_long_value_is_neither_read_nor_moved_for_other_fields(void **state)
{
	bool there;

	(void) state;
	begin_again(TYPE_HASH, 1);
	OK(fields_put(c, slice_str("first"), slice_str("short")));
	OK(fields_put(c, slice_str("last"), slice_of(filler, VALUE_MAX)));
	memory.reads = memory.bytes_written = 0;
	OK(fields_have(c, slice_str("last"), &there));
	assert_true(there && memory.reads == 1);
	OK(fields_remove(c, slice_str("first")));
	assert_in_range(memory.bytes_written, 1, 40);
}

static void
verify_finds_damage(void **state)
{
	uint8_t number[PART_NUMBER_SIZE], room[SHORT_NAME_MAX];
	uint64_t parts;
	TableRow row;

	(void) state;
	fill_up_to(3);
	c->body.data[1] = '2'; /* 2 1 2 */
	assert_int_equal(collection_verify(c, &parts), ST_CORRUPT);
	begin_again(TYPE_SET, 1);
	fill_up_to(200);
	OK(parts_put(c->parts, PART_SLOT, part_number(7, number), short_name(decimal(8), room)));
	assert_int_equal(collection_verify(c, &parts), ST_CORRUPT);
	assert_int_equal(table_at(c, 7, &row), ST_CORRUPT);
}

static void
a_failed_read_or_write_is_reported(void **state)
{
	Status st = ST_IO_ERROR;

	(void) state;
	type_limits.inline_elements = 2;
	for (uint64_t call = 1; st != ST_OK; call++) {
		begin_again(TYPE_HASH, 1);
		fill_up_to(2);
		memory.fail_after = call;
		st = fields_put(c, field_of(82), slice_of(filler, VALUE_MAX));
		if (st == ST_OK)
			st = fields_remove(c, decimal(0));
		assert_int_equal(st, memory.fail_after == 0 ? ST_IO_ERROR : ST_OK);
	}
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int
main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(agrees_with_an_array),
		TEST(deadlines_agree_with_an_array),
		TEST(an_inline_set_has_its_integers_first_and_in_order),
		TEST(a_pop_costs_the_same_in_a_set_of_any_size),
		TEST(each_member_is_popped_first_equally_often),
		TEST(a_long_value_is_neither_read_nor_moved_for_other_fields),
		TEST(verify_finds_damage),
		TEST(a_failed_read_or_write_is_reported),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
