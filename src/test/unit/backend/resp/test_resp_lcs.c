/*
 * test_resp_lcs.c - the longest common subsequence: the one that Redis finds, and its length beside all subsequences.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "../../../../backend/resp/commands/resp_lcs.h"
#include "common/prng.h"

/* The parts from the first to the last are the subsequence. */
static void
assert_parts(Slice a, Slice b, const Buf *parts, const char *text, uint32_t len)
{
	const LcsPart *part = (const LcsPart *) (const void *) parts->data;
	size_t at = 0;

	for (size_t i = parts->len / sizeof *part; i-- > 0; at += part[i].len) {
		assert_memory_equal(a.data + part[i].a, b.data + part[i].b, part[i].len);
		if (text != NULL)
			assert_memory_equal(a.data + part[i].a, text + at, part[i].len);
	}
	assert_int_equal(at, len);
}

static void
known(void **state)
{
	static const struct {
		const char *a, *b, *common;
		size_t parts;
	} wanted[] = {
		{ "ohmytext", "mynewtext", "mytext", 2 },
		{ "", "abc", "", 0 },
		{ "abc", "", "", 0 },
		{ "abc", "xyz", "", 0 },
		{ "same", "same", "same", 1 },
		{ "ab", "ba", "b", 1 },
		{ "abcbdab", "bdcaba", "bdab", 2 },
	};
	Buf parts = { 0 };

	(void) state;
	for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
		Slice a = slice_str(wanted[i].a), b = slice_str(wanted[i].b);
		uint32_t len, alone;

		buf_clear(&parts);
		assert_int_equal(resp_lcs(a, b, &len, &parts), ST_OK);
		assert_int_equal(resp_lcs(a, b, &alone, NULL), ST_OK);
		assert_int_equal(len, strlen(wanted[i].common));
		assert_int_equal(alone, len);
		assert_int_equal(parts.len / sizeof(LcsPart), wanted[i].parts);
		assert_parts(a, b, &parts, wanted[i].common, len);
	}
	buf_free(&parts);
}

static bool
is_subsequence(const uint8_t *of, size_t n, const uint8_t *s, size_t len)
{
	size_t at = 0;

	for (size_t i = 0; i < n && at < len; i++)
		at += of[i] == s[at];
	return at == len;
}

static void
beside_all_subsequences(void **state)
{
	Buf parts = { 0 };
	Prng g;

	(void) state;
	prng_seed(&g, 4);
	for (int n = 0; n < 2000; n++) {
		uint8_t a[8], b[8], part[8];
		size_t alen = prng_below(&g, 9), blen = prng_below(&g, 9), best = 0;
		uint32_t len;

		for (size_t i = 0; i < 8; i++) {
			a[i] = (uint8_t) ('a' + prng_below(&g, 3));
			b[i] = (uint8_t) ('a' + prng_below(&g, 3));
		}
		for (uint32_t chosen = 0; chosen < 1U << alen; chosen++) {
			size_t count = 0;

			for (size_t i = 0; i < alen; i++)
				if ((chosen >> i & 1) != 0)
					part[count++] = a[i];
			if (count > best && is_subsequence(b, blen, part, count))
				best = count;
		}
		buf_clear(&parts);
		assert_int_equal(resp_lcs(slice_of(a, alen), slice_of(b, blen), &len, &parts), ST_OK);
		assert_int_equal(len, best);
		assert_parts(slice_of(a, alen), slice_of(b, blen), &parts, NULL, len);
	}
	buf_free(&parts);
}

/* Refused before any memory is taken, and without looking at the bytes. */
static void
too_much(void **state)
{
	uint32_t len;

	(void) state;
	assert_int_equal(resp_lcs(slice_of("", 16777216), slice_of("", 8), &len, NULL), ST_OUT_OF_RANGE);
	assert_int_equal(resp_lcs(slice_of("", SIZE_MAX), slice_of("", 0), &len, NULL), ST_OUT_OF_RANGE);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(known),
		cmocka_unit_test(beside_all_subsequences),
		cmocka_unit_test(too_much),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
