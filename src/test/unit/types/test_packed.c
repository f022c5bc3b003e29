/* test_packed.c - packed collections, compared with the same collection in parts; and sorted sets that lose slots. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "../../lib/memory_parts.h"
#include "../../lib/seed.h"
#include "types/fields.h"
#include "types/list.h"
#include "types/zset.h"

#define OK(call) assert_int_equal((call), ST_OK)
#define NAMES 900
#define STEPS 2500

static Prng dice;

typedef struct Pair {
	MemoryParts packed, parted;
} Pair;

static Slice
name_of(uint64_t i, char room[32])
{
	int len =
		i % 3 == 0 ? snprintf(room, 32, "name-%d", (int) i) : snprintf(room, 32, "%d", (int) i * 7 - 3000);

	return slice_of(room, (size_t) len);
}

static Status
remove_member(Collection *c, Slice member)
{
	Status st;

	if (c->type == TYPE_LIST)
		return list_remove_matches(c, &(ListSearch){ .element = member, .from = LIST_RIGHT, .matches = 1 },
								   &(uint64_t){ 0 });
	st = c->type == TYPE_ZSET ? zset_remove(c, member) : fields_remove(c, member);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static void
change_both(Pair *p)
{
	char room[32];
	Element e = { name_of(prng_below(&dice, NAMES), room),
				  slice_of("a value of any length", prng_below(&dice, 20)), (double) prng_below(&dice, 50) };
	bool removes = prng_below(&dice, 5) == 0 || p->packed.collection.count > NAMES;

	for (int i = 0; i < 2; i++) {
		Collection *c = i == 0 ? &p->packed.collection : &p->parted.collection;

		OK(removes ? remove_member(c, e.member) : collection_add(c, &e));
	}
}

typedef struct Sum {
	uint64_t sum;
	bool has_order;
} Sum;

static Status
add_to_sum(void *arg, const Element *e)
{
	Sum *s = arg;
	uint64_t h = (uint64_t) e->score + 100 * e->value.len;

	for (size_t i = 0; i < e->member.len; i++)
		h = h * 1000003 + e->member.data[i];
	s->sum = s->sum * (s->has_order ? 31 : 1) + h * h;
	return ST_OK;
}

/* Reads the elements one by one, as random picks do. */
static uint64_t
sum_of(Collection *c)
{
	Sum s = { 0, c->type == TYPE_LIST || c->type == TYPE_ZSET };

	for (uint64_t i = 0; i < c->count; i++)
		OK(collection_each(c, i, 1, add_to_sum, &s));
	return s.sum;
}

static void
expect_equal(Pair *p)
{
	uint64_t parts;

	OK(collection_verify(&p->packed.collection, &parts));
	assert_int_equal(p->packed.collection.count, p->parted.collection.count);
	assert_int_equal(sum_of(&p->packed.collection), sum_of(&p->parted.collection));
}

static void
begin_pair(Pair *p, CollectionType type)
{
	Collection *parted = memory_parts_init(&p->parted, type, 2);
	char room[32];

	(void) memory_parts_init(&p->packed, type, 1);
	parted->was_loaded = true;
	for (uint64_t i = 0; collection_is_inline(parted); i++) {
		OK(collection_add(parted, &(Element){ .member = name_of(i, room) }));
		OK(collection_add(&p->packed.collection, &(Element){ .member = name_of(i, room) }));
	}
}

static void
one_command_packs_and_the_next_change_unpacks(void **state)
{
	(void) state;
	prng_seed(&dice, seed_or(115));
	for (CollectionType type = TYPE_HASH; type <= TYPE_ZSET; type++) {
		Collection *c;
		Pair p;

		begin_pair(&p, type);
		c = &p.packed.collection;
		for (int step = 0; step < STEPS; step++)
			change_both(&p);
		assert_false(collection_is_due_for_parts(c));
		assert_true(c->count > 500 && collection_is_inline(c) && p.packed.writes == 0);
		expect_equal(&p);

		memory_parts_next_command(&p.packed);
		for (uint64_t i = 0; i < 100; i++) {
			char room[32];

			OK(remove_member(c, name_of(i, room)));
			OK(remove_member(&p.parted.collection, name_of(i, room)));
		}
		expect_equal(&p);
		assert_true(collection_is_due_for_parts(c));
		OK(collection_unpack(c));
		assert_false(collection_is_inline(c));
		expect_equal(&p);
		memory_parts_free(&p.packed);
		memory_parts_free(&p.parted);
	}
}

static void
expect_all_parts_are_known(MemoryParts *m)
{
	uint64_t parts;

	memory_parts_next_command(m);
	OK(collection_verify(&m->collection, &parts));
	assert_int_equal(parts, m->live);
}

static void
a_sorted_set_gives_up_its_slots(void **state)
{
	MemoryParts m;
	Collection *c = memory_parts_init(&m, TYPE_ZSET, 1);
	char room[32];

	(void) state;
	for (uint64_t i = 0; i < 2000; i++)
		OK(zset_insert(c, (ZsetEntry){ name_of(i, room), (double) i }));
	expect_all_parts_are_known(&m);
	m.parts.may_save = SAVINGS_ALL;
	for (uint64_t i = 2000; i < 5000; i++)
		OK(zset_insert(c, (ZsetEntry){ name_of(i, room), (double) i }));
	expect_all_parts_are_known(&m);
	assert_int_equal(c->stale_slots, 2000);
	OK(zset_remove_ranks(c, 0, 1500));
	expect_all_parts_are_known(&m);
	OK(zset_remove_ranks(c, 0, 500));
	expect_all_parts_are_known(&m);
	assert_int_equal(c->stale_slots, 0);

	/* A trim deletes each member's row without reading it. The rest are pages of the tree. */
	m.reads = m.deletes = m.writes = 0;
	OK(zset_remove_ranks(c, 0, 200));
	assert_in_range(m.deletes, 200, 230);
	assert_in_range(m.reads + m.writes, 0, 60);
	memory_parts_free(&m);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(one_command_packs_and_the_next_change_unpacks),
		cmocka_unit_test(a_sorted_set_gives_up_its_slots),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
