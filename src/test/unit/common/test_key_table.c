/* test_key_table.c - each key has one entry, and keeps it while others come. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <stdio.h>

#include "common/key_table.h"

typedef struct Counted {
	Slice key;
	int n;
} Counted;

#define KEYS 3000

/* Keys with zeros inside, one of them empty, one a beginning of another. */
static Slice
key_number(int i, char buf[16])
{
	memset(buf, 0, 16);
	if (i > 0)
		snprintf(buf + 1, 15, "%d", i);
	return slice_of(buf, i == 0 ? 0 : 2 + (size_t) i % 10);
}

static void
each_key_has_its_entry(void **state)
{
	KeyTable t = { .entry_size = sizeof(Counted) };
	char buf[16];

	(void) state;
	for (int use = 0; use < 2; use++) {
		size_t distinct = 0;

		for (int round = 0; round < 3; round++)
			for (int i = 0; i < KEYS; i++) {
				Counted *e = key_table_entry(&t, key_number(i, buf));

				assert_non_null(e);
				assert_true(slice_eq(e->key, key_number(i, buf)));
				distinct += e->n++ == 0;
			}
		assert_int_equal(t.n, distinct);
		for (size_t i = 0; i < t.n; i++) {
			const Counted *e = key_table_at(&t, i);

			assert_true(e->n >= 3 && e->n % 3 == 0);
			assert_ptr_equal(key_table_entry(&t, e->key), e);
		}
		key_table_free(&t);
		assert_int_equal(t.n, 0);
	}
}

/* Keys come and go at random, so often that their memory is packed many times. */
static void
removed_keys_are_gone_and_others_stay(void **state)
{
	static int there[KEYS];
	KeyTable t = { .entry_size = sizeof(Counted) };
	uint32_t random = 1;
	size_t n = 0;
	char buf[16];

	(void) state;
	assert_null(key_table_find(&t, slice_str("")));
	for (int step = 1; step <= 100 * KEYS; step++) {
		int i = (int) ((random = random * 1103515245U + 12345U) >> 16) % KEYS;
		Slice key = slice_of(buf, (size_t) snprintf(buf, sizeof buf, "%.0d", i));
		Counted *e = key_table_find(&t, key);

		assert_int_equal(e != NULL ? e->n : 0, there[i]);
		if (e != NULL) {
			key_table_remove(&t, e);
			there[i] = 0;
			n--;
		} else {
			e = key_table_entry(&t, key);
			assert_non_null(e);
			there[i] = e->n = step;
			n++;
		}
		assert_int_equal(t.n, n);
		assert_true(t.removed_bytes < 100000);
	}
	key_table_free(&t);
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(each_key_has_its_entry),
										cmocka_unit_test(removed_keys_are_gone_and_others_stay) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
