/* test_tls_hello.c - the protocols in a client's first record are found, and nothing is read beyond its end. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "port/tls.h"

static const char hello[] = "\26\3\1\0\117\1\0\0\113\3\3" /* the heads of the record and of the message */
							"0123456789abcdef0123456789abcdef"
							"\2id\0\2\23\1\1\0\0\36" /* session, ciphers, compression, length of extensions */
							"\1\20\0\5\0\3\2h2"      /* another extension that looks like ALPN */
							"\0\20\0\21\0\17\5kvd/1\10http/1.1";
enum { WHOLE = sizeof hello - 1, FIRST_NAME_ENDS = WHOLE - 9 };

/* The copy has the exact size, for the sanitizers. A byte at `spoiled` becomes the largest length. */
static bool
offers(size_t len, size_t spoiled, const char *protocol)
{
	uint8_t *copy = malloc(len);
	bool found;

	if (copy == NULL)
		abort();
	for (size_t i = 0; i < len; i++)
		copy[i] = i == spoiled ? UINT8_MAX : (uint8_t) hello[i];
	found = tls_offers(slice_of(copy, len), protocol);
	free(copy);
	return found;
}

static void
a_name_counts_when_all_of_it_has_come(void **state)
{
	(void) state;
	assert_false(tls_offers(slice_of(hello, 0), "kvd/1"));
	for (size_t len = 1; len <= WHOLE; len++) {
		assert_int_equal(offers(len, WHOLE, "kvd/1"), len >= FIRST_NAME_ENDS);
		assert_int_equal(offers(len, WHOLE, "http/1.1"), len == WHOLE);
		assert_false(offers(len, WHOLE, "h2"));
	}
	assert_false(offers(WHOLE, WHOLE, "kvd"));
}

static void
wrong_lengths_stay_within_the_record(void **state)
{
	(void) state;
	for (size_t at = 0; at < WHOLE; at++)
		assert_false(offers(WHOLE, at, "h2"));
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_name_counts_when_all_of_it_has_come),
		cmocka_unit_test(wrong_lengths_stay_within_the_record),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
