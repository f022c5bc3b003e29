/* test_shard_list.c - each node makes the same map of the list, and each slot has one owner. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>

#include <cmocka.h>

#include "shard/shard_list.h"

static Ownership table;

static void
all_slots_are_given_once_and_evenly(void **state)
{
	static const size_t counts[] = { 1, 2, 3, 7, 100, SHARD_LIST_MAX };

	(void) state;
	for (size_t c = 0; c < sizeof counts / sizeof *counts; c++) {
		char list[SHARD_LIST_MAX * 16] = "";
		uint32_t n = (uint32_t) counts[c], owned = 0, least = SHARD_SLOTS, most = 0;
		Buf bytes = { 0 };
		ShardMap m = { 0 };

		for (uint32_t i = 0, at = 0; i < n; i++)
			at += (uint32_t) snprintf(list + at, sizeof list - at, " s%u=h%u:7400", i, i);
		assert_int_equal(shard_list_map(list, PLACEMENT_HASHED, &bytes), ST_OK);
		assert_int_equal(shard_map_decode(&m, slice_buf(&bytes)), ST_OK);
		for (uint32_t id = 1; id <= n; id++) {
			uint32_t own = 0;

			assert_true(shard_list_ownership(&m, (uint16_t) id, &table));
			for (uint32_t slot = 0; slot < SHARD_SLOTS; slot++) {
				uint8_t sort_key[2] = { (uint8_t) (slot >> 8), (uint8_t) slot };
				const OwnedRange *r =
					&table.range[ownership_find(&table, slice_of(sort_key, 2), slice_str("k"))];
				size_t ranges;
				uint16_t has =
					shard_map_ranges(&m, &ranges)[shard_map_find(&m, slice_of(sort_key, 2), slice_str("k"))]
						.shard;

				assert_int_equal(r->state == RANGE_OWNED, has == id);
				own += has == id;
				if (has != id)
					assert_int_equal(r->other, has);
			}
			owned += own;
			least = own < least ? own : least;
			most = own > most ? own : most;
		}
		assert_int_equal(owned, SHARD_SLOTS);
		assert_true(most - least <= 1);
		shard_map_free(&m);
		buf_free(&bytes);
	}
}

static void
names_and_addresses_are_kept(void **state)
{
	Buf bytes = { 0 };
	ShardMap m = { 0 };

	(void) state;
	assert_int_equal(shard_list_map("  east=10.0.0.1:7400,[::1]:7401\twest=db:1 ", PLACEMENT_HASHED, &bytes),
					 ST_OK);
	assert_int_equal(shard_map_decode(&m, slice_buf(&bytes)), ST_OK);
	assert_int_equal(shard_list_id(&m, "east"), 1);
	assert_int_equal(shard_list_id(&m, "west"), 2);
	assert_int_equal(shard_list_id(&m, "we"), 0);
	assert_true(slice_eq(shard_map_shard(&m, 1)->addresses, slice_str("10.0.0.1:7400,[::1]:7401")));
	shard_map_free(&m);
	buf_free(&bytes);
}

static void
what_is_wrong_is_said(void **state)
{
	static const struct {
		const char *list, *says;
	} wrong[] = {
		{ "", "names no shard" },
		{ "a", "is not name=host:port" },
		{ "=h:1", "is not name=host:port" },
		{ "a/b=h:1", "is not name=host:port" },
		{ "a123456789a123456789a123456789a12=h:1", "is not name=host:port" },
		{ "a=", "is not host:port" },
		{ "a=h", "is not host:port" },
		{ "a=h:", "is not host:port" },
		{ "a=:1", "is not host:port" },
		{ "a=h:0", "is not host:port" },
		{ "a=h:65536", "is not host:port" },
		{ "a=h:7x", "is not host:port" },
		{ "a=::1:7400", "is not host:port" },
		{ "a=h:1,,h:2", "is not host:port" },
		{ "a=h:1 a=h:2", "the shard a twice" },
		{ "a=h:1 b=g:1,h:1", "the address h:1 twice" },
		{ "a=h:1,h:1", "the address h:1 twice" },
	};
	Buf bytes = { 0 };

	(void) state;
	for (size_t i = 0; i < sizeof wrong / sizeof *wrong; i++) {
		assert_int_equal(shard_list_map(wrong[i].list, PLACEMENT_HASHED, &bytes), ST_BAD_SETTING);
		assert_non_null(strstr(status_detail(), wrong[i].says));
	}
	assert_int_equal(shard_list_map("a=h:1 b=h:2", PLACEMENT_ORDERED, &bytes), ST_BAD_SETTING);
	assert_non_null(strstr(status_detail(), "placement = hashed"));
	assert_int_equal(bytes.len, 0);
	assert_int_equal(shard_list_map("a=h:1", PLACEMENT_ORDERED, &bytes), ST_OK);
	buf_free(&bytes);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(all_slots_are_given_once_and_evenly),
		cmocka_unit_test(names_and_addresses_are_kept),
		cmocka_unit_test(what_is_wrong_is_said),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
