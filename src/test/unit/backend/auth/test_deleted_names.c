/*
 * test_deleted_names.c - a range deletion needs the permission for each name that it can reach.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "../../../../backend/auth/deleted_names.h"
#include "../../../../backend/ops/ops_internal.h"

static const ShardHead hashed = { .hashed = 1 };

/* The deletion runs from the name "app:" in one slot to the name "app;" in the same or a later one. */
static void
expect_names(uint32_t first_slot, uint32_t last_slot, const char *start, const char *end)
{
	Buf from = { 0 }, to = { 0 };
	DeletedNames names;

	shard_head = &hashed;
	assert_int_equal(op_slot_start(&from, KEYSPACE_USER, first_slot), ST_OK);
	assert_int_equal(buf_append_slice(&from, slice_str("app:")), ST_OK);
	assert_int_equal(op_slot_start(&to, KEYSPACE_USER, last_slot), ST_OK);
	assert_int_equal(buf_append_slice(&to, slice_str("app;")), ST_OK);
	names = deleted_names(&(Op){ .kind = OP_DELETE_RANGE, .key = slice_buf(&from), .value = slice_buf(&to) });
	assert_int_equal(slice_cmp(names.start, slice_str(start)), 0);
	assert_int_equal(slice_cmp(names.end, slice_str(end)), 0);
	buf_free(&from);
	buf_free(&to);
}

static void
within_a_slot_it_covers_the_names_between_its_bounds(void **state)
{
	(void) state;
	expect_names(7, 7, "app:", "app;");
}

static void
across_slots_it_covers_all_names(void **state)
{
	(void) state;
	expect_names(7, 8, "", "");
	expect_names(7, 7 + 256, "", "");
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(within_a_slot_it_covers_the_names_between_its_bounds),
		cmocka_unit_test(across_slots_it_covers_all_names),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
