/*
 * test_resp_match.c - patterns: as Redis matches them, also odd ones, and without exponential time.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "../../../../backend/resp/syntax/resp_match.h"
#include "common/prng.h"

static const struct {
	const char *pattern, *takes, *not; /* texts, separated by blanks */
} cases[] = {
	{ "", "", "a" },
	{ "abc", "abc", "ab abcd Abc" },
	{ "*", " a abc", "" },
	{ "a*", "a abc", "ba b" },
	{ "*c", "c abc cc", "cb" },
	{ "a*b*c", "abc aXbYc abcbc", "acb abca ac" },
	{ "**a**", "a bab", "b" },
	{ "h?llo", "hello h\xffllo", "hllo heello" },
	{ "h[ae]llo", "hello hallo", "hillo hllo" },
	{ "h[^e]llo", "hallo h^llo", "hello hllo" },
	{ "h[a-b]llo", "hallo hbllo", "hcllo h-llo" },
	{ "h[b-a]llo", "hallo hbllo", "hcllo" },
	{ "[\x80-\xff]", "\xc3 \x80", "a" },
	{ "a\\*b", "a*b", "aXb a\\*b" },
	{ "a\\", "a\\", "a" },
	{ "\\a\\b", "ab", "\\a\\b" },
	{ "[\\]]x", "]x", "\\x" },
	{ "[\\-z]", "- z", "a" },
	/* a class that is empty, that is not closed, and a range that takes its end for a member */
	{ "[]a]", "", "a ]a] ]" },
	{ "[^]x", "ax ]x", "x" },
	{ "[ab", "a b", "[ab ab c" },
	{ "x[", "", "x x[" },
	{ "x[^", "xa x^", "x" },
	{ "[a-]", "a ] ^ _", "- b" },
	{ "[a-c-e]", "a b c - e", "d" },
	{ "*[a-c]", "xxa", "xax" },
};

/* Does each of the texts match, or none? */
static void
check(const char *pattern, const char *texts, bool wanted)
{
	for (const char *p = texts; *p != '\0';) {
		size_t len = strcspn(p, " ");

		if (resp_match(slice_str(pattern), slice_of(p, len)) != wanted)
			fail_msg("%s and %.*s", pattern, (int) len, p);
		p += len + (p[len] == ' ');
	}
}

static void
patterns(void **state)
{
	(void) state;
	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		check(cases[i].pattern, cases[i].takes, true);
		check(cases[i].pattern, cases[i].not, false);
	}
}

/* A matcher that tries each star anew would not end. */
static void
many_stars(void **state)
{
	uint8_t pattern[201], text[4000];

	(void) state;
	for (size_t i = 0; i < sizeof pattern; i++)
		pattern[i] = i % 2 == 0 ? '*' : 'a';
	pattern[200] = 'b';
	memset(text, 'a', sizeof text);
	assert_false(resp_match(slice_of(pattern, sizeof pattern), slice_of(text, sizeof text)));
	text[sizeof text - 1] = 'b';
	assert_true(resp_match(slice_of(pattern, sizeof pattern), slice_of(text, sizeof text)));
}

/* What a scan begins with and goes by: nothing that matches lies outside. */
static void
prefixes(void **state)
{
	static const struct {
		const char *pattern, *prefix;
		bool whole;
	} wanted[] = {
		{ "user:*", "user:", false },
		{ "a\\*b?", "a*b", false },
		{ "*x", "", false },
		{ "k[ab]", "k", false },
		{ "a\\b", "ab", true },
		{ "a\\", "a\\", true },
		{ "", "", true },
	};
	static const char letters[] = "ab*?[]^-\\";
	Buf prefix = { 0 };
	Prng g;
	bool whole;

	(void) state;
	for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
		assert_int_equal(resp_match_prefix(slice_str(wanted[i].pattern), &prefix, &whole), ST_OK);
		assert_int_equal(whole, wanted[i].whole);
		assert_true(slice_eq(slice_buf(&prefix), slice_str(wanted[i].prefix)));
	}
	prng_seed(&g, 1);
	for (int n = 0; n < 200000; n++) {
		char pattern[6], text[4];
		Slice p = slice_of(pattern, prng_below(&g, sizeof pattern + 1));
		Slice t = slice_of(text, prng_below(&g, sizeof text + 1));

		for (size_t i = 0; i < p.len; i++)
			pattern[i] = letters[prng_below(&g, sizeof letters - 1)];
		for (size_t i = 0; i < t.len; i++)
			text[i] = letters[prng_below(&g, sizeof letters - 1)];
		assert_int_equal(resp_match_prefix(p, &prefix, &whole), ST_OK);
		if (whole)
			assert_int_equal(resp_match(p, t), slice_eq(t, slice_buf(&prefix)));
		else if (resp_match(p, t))
			assert_true(slice_has_prefix(t, slice_buf(&prefix)));
	}
	buf_free(&prefix);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(patterns),
		cmocka_unit_test(many_stars),
		cmocka_unit_test(prefixes),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
