/* test_size_limits.c - the table of size limits comes back from its bytes, and damaged bytes give no table. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "storage/op.h"
#include "storage/size_limit.h"

static void
add(SizeLimits *t, const char *prefix, LimitKind kind, bool no_sync)
{
	SizeLimit l = { SIZE_LIMIT_LEAST, kind, no_sync, .space = KEYSPACE_USER,
					.len = (uint8_t) strlen(prefix) };

	memcpy(l.prefix, prefix, l.len);
	assert_int_equal(size_limits_put(t, &l), ST_OK);
}

static Buf
three_limits(void)
{
	SizeLimits t = { 0 };
	Buf bytes = { 0 };

	add(&t, "c:kept:", LIMIT_QUOTA, false);
	add(&t, "c:", LIMIT_CACHE, true);
	add(&t, "", LIMIT_CACHE, false);
	assert_int_equal(size_limits_encode(&t, &bytes), ST_OK);
	return bytes;
}

static void
the_longest_prefix_decides(void **state)
{
	Buf bytes = three_limits();
	SizeLimits t;

	(void) state;
	assert_int_equal(size_limits_decode(slice_buf(&bytes), &t), ST_OK);
	assert_int_equal(size_limits_find(&t, KEYSPACE_USER, slice_str("c:kept:1"))->kind, LIMIT_QUOTA);
	assert_true(size_limits_find(&t, KEYSPACE_USER, slice_str("c:kept"))->no_sync);
	assert_int_equal(size_limits_find(&t, KEYSPACE_USER, slice_str("d"))->len, 0);
	assert_null(size_limits_find(&t, KEYSPACE_USER + 1, slice_str("c:")));
	buf_free(&bytes);
}

static void
the_cache_of_all_databases_has_the_rest(void **state)
{
	SizeLimits t = { 0 };
	Buf bytes = { 0 };

	(void) state;
	assert_int_equal(
		size_limits_put(&t, &(SizeLimit){ SIZE_LIMIT_LEAST, LIMIT_CACHE, .space = SIZE_LIMIT_ALL_SPACES }),
		ST_OK);
	add(&t, "kept:", LIMIT_QUOTA, false);
	assert_int_equal(size_limits_encode(&t, &bytes), ST_OK);
	assert_int_equal(size_limits_decode(slice_buf(&bytes), &t), ST_OK);
	assert_int_equal(size_limits_find(&t, KEYSPACE_USER, slice_str("kept:1"))->kind, LIMIT_QUOTA);
	assert_ptr_equal(size_limits_find(&t, KEYSPACE_USER, slice_str("k")), &t.limit[1]);
	assert_ptr_equal(size_limits_find(&t, KEYSPACE_LAST, slice_str("kept:1")), &t.limit[1]);
	assert_null(size_limits_find(&t, KEYSPACE_SYSTEM, slice_str("k")));
	buf_free(&bytes);
}

/* Bytes that are taken for a table are exactly those of that table. */
static void
check_bytes(Slice bytes)
{
	Buf again = { 0 };
	SizeLimits t;

	if (size_limits_decode(bytes, &t) != ST_OK) {
		assert_int_equal(t.n, 0);
		return;
	}
	assert_int_equal(size_limits_encode(&t, &again), ST_OK);
	assert_true(slice_eq(bytes, slice_buf(&again)));
	buf_free(&again);
}

static void
damage_is_refused_or_is_another_table(void **state)
{
	Buf bytes = three_limits();
	SizeLimits t;

	(void) state;
	for (size_t at = 0; at < bytes.len; at++) {
		check_bytes(slice_of(bytes.data, at + 1));
		for (int i = 0; i <= UINT8_MAX; i++) {
			bytes.data[at]++;
			check_bytes(slice_buf(&bytes));
		}
	}
	bytes.data[0]++;
	assert_int_equal(size_limits_decode(slice_buf(&bytes), &t), ST_CORRUPT);
	buf_free(&bytes);
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(the_longest_prefix_decides),
										cmocka_unit_test(the_cache_of_all_databases_has_the_rest),
										cmocka_unit_test(damage_is_refused_or_is_another_table) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
