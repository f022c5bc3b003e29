/*
 * test_resp_cursor.c - positions of SCANs: the last ones are known to all, a number that is too old to nobody.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "../../../../backend/resp/resp_cursor.h"
#include "backend/resp.h"

static Buf found;
static void *memory;

static bool
is_known(uint64_t number, Slice key)
{
	bool known;

	assert_int_equal(resp_cursor_get("app", number, &found, &known), ST_OK);
	if (known)
		assert_true(slice_eq(slice_buf(&found), key));
	return known;
}

static void
start(void)
{
	size_t size = (resp_shmem_size() + 63) / 64 * 64;

	free(memory);
	memory = aligned_alloc(64, size);
	assert_non_null(memory);
	memset(memory, 0xee, size);
	assert_int_equal(resp_shmem_init(memory), ST_OK);
}

static void
the_last_ones_are_known(void **state)
{
	static uint64_t number[3 * RESP_CURSORS];
	char key[RESP_CURSOR_KEY_MAX + 1];
	const size_t n = sizeof number / sizeof *number;

	(void) state;
	start();
	for (size_t i = 0; i < n; i++) {
		snprintf(key, sizeof key, "%0*zu", (int) (i % sizeof key), i);
		number[i] = resp_cursor_put("app", slice_str(key), CURSOR_OF_KEYS);
		assert_in_range(number[i], 1, (UINT64_C(1) << 31) - 1);
		assert_true(is_known(number[i], slice_str(key)));
	}
	for (size_t i = 0; i < n; i++) {
		snprintf(key, sizeof key, "%0*zu", (int) (i % sizeof key), i);
		assert_int_equal(is_known(number[i], slice_str(key)), i >= n - RESP_CURSORS);
	}
}

/* A scan that goes on, and another user that abandons its scans, each take three times the table. */
static void
an_awaited_position_stays(void **state)
{
	uint64_t slow;

	(void) state;
	start();
	slow = resp_cursor_put("app", slice_str("slow"), CURSOR_OF_KEYS);
	for (int i = 0; i < 3 * RESP_CURSORS; i++)
		assert_true(is_known(resp_cursor_put("app", slice_str("fast"), CURSOR_OF_KEYS), slice_str("fast")));
	for (int i = 0; i < 3 * RESP_CURSORS; i++)
		(void) resp_cursor_put("other", slice_str("abandoned"), CURSOR_OF_KEYS);
	for (int i = 0; i < 3 * RESP_CURSORS; i++)
		assert_true(is_known(resp_cursor_put("app", slice_str("fast"), CURSOR_OF_KEYS), slice_str("fast")));
	assert_true(is_known(slow, slice_str("slow")));
}

/* Also the empty position, bytes that are no text, and the longest. */
static void
any_bytes(void **state)
{
	uint8_t key[RESP_CURSOR_KEY_MAX] = { 0, 0xff };
	uint64_t empty, some, all;

	(void) state;
	start();
	empty = resp_cursor_put("app", slice_of(NULL, 0), CURSOR_OF_KEYS);
	some = resp_cursor_put("app", slice_of(key, 2), CURSOR_OF_KEYS);
	all = resp_cursor_put("app", slice_of(key, sizeof key), CURSOR_OF_KEYS);
	assert_true(is_known(empty, slice_of(NULL, 0)));
	assert_true(is_known(some, slice_of(key, 2)));
	assert_true(is_known(all, slice_of(key, sizeof key)));
}

static void
after_a_restart_none_is_known(void **state)
{
	uint64_t old;

	(void) state;
	start();
	old = resp_cursor_put("app", slice_str("a"), CURSOR_OF_KEYS);
	start();
	assert_true(resp_cursor_put("app", slice_str("b"), CURSOR_OF_KEYS) != old);
	assert_false(is_known(old, slice_str("a")));
	for (uint64_t n = 0; n < 3 * RESP_CURSORS; n++)
		if (is_known(n, slice_str("b")))
			fail_msg("%llu is known", (unsigned long long) n);
	free(memory);
	buf_free(&found);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_last_ones_are_known),
		cmocka_unit_test(an_awaited_position_stays),
		cmocka_unit_test(any_bytes),
		cmocka_unit_test(after_a_restart_none_is_known),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
