/*
 * test_shard_map.c - slots as clients of Redis Cluster compute them, and the map's bytes there and back.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/shard_map.h"

/* Slots of foo, bar and hello are those that Redis documents; 123456789 is the check value of the CRC. */
static void
slots_are_those_of_redis(void **state)
{
	static const struct {
		const char *key;
		uint16_t slot;
	} known[] = {
		{ "123456789", 12739 },
		{ "foo", 12182 },
		{ "bar", 5061 },
		{ "hello", 866 },
		{ "{user1000}.following", 3443 },
		{ "{user1000}.followers", 3443 },
		{ "user1000", 3443 },
		{ "foo{}{bar}", 8363 },
		{ "foo{{bar}}zap", 4015 },
		{ "foo{bar}{zap}", 5061 },
		{ "{a", 10276 },
		{ "a}b{c", 13587 },
	};

	(void) state;
	for (size_t i = 0; i < sizeof known / sizeof *known; i++)
		if (shard_slot(slice_str(known[i].key)) != known[i].slot)
			fail_msg("%s: %u", known[i].key, shard_slot(slice_str(known[i].key)));
	assert_int_equal(shard_slot(slice_of("\0\xff", 2)), 7920);
}

static void
add_shard(ShardMap *m, uint16_t id, const char *name, const char *addresses)
{
	ShardInfo s = { id, slice_str(name), slice_str(addresses) };

	assert_int_equal(buf_append(&m->shards.buf, &s, sizeof s), ST_OK);
}

static void
add_range(ShardMap *m, Slice start, uint16_t shard, uint64_t move)
{
	ShardRange r = { start, shard, move };

	assert_int_equal(buf_append(&m->ranges.buf, &r, sizeof r), ST_OK);
}

static uint16_t
owner(const ShardMap *m, const char *key)
{
	uint8_t prefix[SHARD_SORT_KEY_PREFIX];
	size_t len = shard_sort_key_prefix(m->placement, slice_str(key), prefix), n;

	return shard_map_ranges(m, &n)[shard_map_find(m, slice_of(prefix, len), slice_str(key))].shard;
}

static void
a_key_has_one_owner(void **state)
{
	ShardMap ordered = { 0 }, hashed = { .placement = PLACEMENT_HASHED };

	(void) state;
	add_range(&ordered, slice_str(""), 1, 0);
	add_range(&ordered, slice_str("g"), 2, 0);
	add_range(&ordered, slice_str("gx"), 1, 5);
	assert_int_equal(owner(&ordered, "a"), 1);
	assert_int_equal(owner(&ordered, "g"), 2);
	assert_int_equal(owner(&ordered, "gw\xff"), 2);
	assert_int_equal(owner(&ordered, "gx"), 1);
	assert_int_equal(owner(&ordered, "z"), 1);

	add_range(&hashed, slice_str(""), 1, 0);
	add_range(&hashed, slice_of("\x13\xc5", 2), 2, 0); /* slot 5061: bar */
	add_range(&hashed, slice_of("\x13\xc6", 2), 3, 0);
	assert_int_equal(owner(&hashed, "hello"), 1);
	assert_int_equal(owner(&hashed, "bar"), 2);
	assert_int_equal(owner(&hashed, "{bar}1"), 2);
	assert_int_equal(owner(&hashed, "foo"), 3);
	shard_map_free(&ordered);
	shard_map_free(&hashed);
}

static void
a_map_travels(void **state)
{
	ShardMap m = { .version = 77, .placement = PLACEMENT_HASHED }, back = { 0 };
	Buf bytes = { 0 }, again = { 0 };
	size_t n;

	(void) state;
	add_shard(&m, 1, "a", "10.0.0.1:7400,10.0.0.2:7400");
	add_shard(&m, 7, "b", "");
	add_range(&m, slice_str(""), 7, 0);
	add_range(&m, slice_of("\x20\x00", 2), 1, 1ull << 40);
	assert_int_equal(shard_map_encode(&m, &bytes), ST_OK);
	assert_int_equal(shard_map_decode(&back, slice_buf(&bytes)), ST_OK);
	assert_int_equal(back.version, 77);
	assert_true(slice_eq(shard_map_shard(&back, 1)->addresses, slice_str("10.0.0.1:7400,10.0.0.2:7400")));
	assert_null(shard_map_shard(&back, 2));
	assert_int_equal(shard_map_ranges(&back, &n)[1].move, 1ull << 40);
	assert_int_equal(n, 2);
	assert_int_equal(shard_map_encode(&back, &again), ST_OK);
	assert_true(slice_eq(slice_buf(&bytes), slice_buf(&again)));

	/* Cut anywhere, or with more behind it, it is refused and leaves an empty map. */
	for (size_t len = 0; len < bytes.len; len++) {
		assert_int_equal(shard_map_decode(&back, slice_of(bytes.data, len)), ST_CORRUPT);
		assert_int_equal(back.ranges.buf.len, 0);
	}
	assert_int_equal(buf_append(&bytes, "", 1), ST_OK);
	assert_int_equal(shard_map_decode(&back, slice_buf(&bytes)), ST_CORRUPT);
	buf_free(&bytes);
	buf_free(&again);
	shard_map_free(&m);
}

static void
each_database_has_its_own_map(void **state)
{
	const Cut start = cut_in(2, slice_str("m")), end = cut_after_database(2);
	const Cut lookalike = cut_in(0, cut_slice(&start));
	static const uint16_t first_shard[] = { 1, 2, 2, 4, 4 };
	ShardMap m = { 0 }, one = { 0 };
	size_t n;

	(void) state;
	add_range(&m, slice_str(""), 1, 0);
	add_range(&m, cut_slice(&lookalike), 2, 1);
	assert_false(shard_map_cuts_databases(&m));
	add_range(&m, cut_slice(&start), 3, 2);
	add_range(&m, cut_slice(&end), 4, 3);
	assert_true(shard_map_cuts_databases(&m));
	for (int database = 0; database < 5; database++) {
		assert_int_equal(shard_map_of_database(&m, database, &one), ST_OK);
		assert_int_equal(shard_map_ranges(&one, &n)->shard, first_shard[database]);
		assert_int_equal(n, database == 0 || database == 2 ? 2 : 1);
		assert_int_equal(shard_map_find(&one, slice_str(""), slice_str("m")), database == 2);
	}
	shard_map_free(&one);
	shard_map_free(&m);
}

static void
a_long_cut_names_a_database(void **state)
{
	Cut cut = cut_in(1, slice_str("m")), back;

	(void) state;
	for (int database = 0; database <= UINT8_MAX; database++) {
		cut.bytes[CUT_MAX] = (uint8_t) database;
		assert_int_equal(cut_from_bytes(cut_slice(&cut), &back), database >= 1 && database < CUT_DATABASES);
	}
	cut.bytes[0] = cut.bytes[CUT_MAX] = 1;
	assert_false(cut_from_bytes(cut_slice(&cut), &back));
	assert_int_equal(cut_after_database(CUT_DATABASES - 1).len, 0);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(slots_are_those_of_redis),
		cmocka_unit_test(a_key_has_one_owner),
		cmocka_unit_test(a_map_travels),
		cmocka_unit_test(each_database_has_its_own_map),
		cmocka_unit_test(a_long_cut_names_a_database),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
