/*
 * test_key_head.c - keys that are compared by numbers have the order of their bytes.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "common/key_head.h"

#define LONGEST (KEY_SHORT + 10)

static int
sign(int n)
{
	return (n > 0) - (n < 0);
}

/* In memory of just that size: a sanitizer sees each byte that is read beyond it. */
static uint8_t *
new_key(size_t len)
{
	uint8_t *key = malloc(len);

	assert_non_null(key);
	memset(key, 0x7f, len);
	return key;
}

static void
same_as_bytes(Slice a, Slice b)
{
	assert_int_equal(sign(key_cmp(a, b)), sign(slice_cmp(a, b)));
	assert_int_equal(sign(key_cmp(b, a)), sign(slice_cmp(b, a)));
	assert_int_equal(key_eq_neighbour(a, b), slice_eq(a, b));
}

/* The first byte that differs is greater, and those behind it are smaller: the first one has to decide. */
static void
the_first_difference_decides(void **state)
{
	(void) state;
	for (size_t a_len = 1; a_len <= LONGEST; a_len++)
		for (size_t b_len = 1; b_len <= LONGEST; b_len++) {
			uint8_t *a = new_key(a_len), *b = new_key(b_len);

			same_as_bytes(slice_of(a, a_len), slice_of(b, b_len));
			for (size_t at = 0; at < a_len; at++) {
				memset(a, 0x7f, a_len);
				a[at] = 0x80;
				same_as_bytes(slice_of(a, a_len), slice_of(b, b_len));
				memset(a + at + 1, 0, a_len - at - 1);
				same_as_bytes(slice_of(a, a_len), slice_of(b, b_len));
			}
			free(a);
			free(b);
		}
}

/* Over nothing, over a shorter key and over a longer one. */
static void
a_kept_key_is_whole(void **state)
{
	(void) state;
	for (size_t old_len = 0; old_len <= LONGEST; old_len++)
		for (size_t len = 1; len <= LONGEST; len++) {
			Buf kept = { .data = old_len > 0 ? new_key(old_len) : NULL, .len = old_len, .cap = old_len };
			uint8_t *key = new_key(len);

			for (size_t at = 0; at < len; at++)
				key[at] = (uint8_t) at;
			assert_int_equal(key_keep(&kept, slice_of(key, len)), ST_OK);
			assert_int_equal(kept.len, len);
			assert_true(kept.cap >= len);
			assert_memory_equal(kept.data, key, len);
			buf_free(&kept);
			free(key);
		}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_first_difference_decides),
		cmocka_unit_test(a_kept_key_is_whole),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
