/*
 * test_json.c - what a reader of JSON takes, what it refuses, and that any bytes come back from a member.
 *
 * kvctl's own reader of records stands on it: test_escape.c of that room holds more of what files contain.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "common/json.h"
#include "common/prng.h"

/* The value as text without blanks, or "!" and what is wrong. */
static Status
copy_all(const char *text, Buf *out)
{
	Buf memory = { 0 };
	Json j = json_of(slice_str(text));
	Status st = json_copy(&j, &memory, out);

	buf_free(&memory);
	return st == ST_OK ? json_end(&j) : st;
}

static void
values_are_copied_as_they_are(void **state)
{
	static const struct {
		const char *in, *out;
	} good[] = {
		{ "0", "0" },
		{ " -1.50e+3 ", "-1.50e+3" },
		{ "\"\\u00e4 \"", "\"\\u00e4 \"" },
		{ "[ ]", "[]" },
		{ "{ }\n", "{}" },
		{ "[ [ ] , { } , [ 1 , [ 2 ] ] , 3 ]", "[[],{},[1,[2]],3]" },
		{ "{ \"a b\" : { \"c\" : [ true , false , null ] } , \"d\" : \"\" }",
		  "{\"a b\":{\"c\":[true,false,null]},\"d\":\"\"}" },
	};
	static const char *const bad[] = {
		"",         "tru",       "01",          "1.",          "+1",    "[",        "[1",       "[1,]",
		"[,1]",     "{\"a\"}",   "{\"a\":}",    "{\"a\":1,}",  "{a:1}", "[1}",      "{1:2}",    "1 2",
		"\"a\tb\"", "\"\\x41\"", "\"\\ud83d\"", "\"\\ude00\"", "\"",    "\"\xff\"", "{\"a\":1", "]",
	};
	Buf out = { 0 };

	(void) state;
	for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
		buf_clear(&out);
		if (copy_all(good[i].in, &out) != ST_OK)
			fail_msg("%s: %s", good[i].in, status_detail());
		assert_true(slice_eq(slice_buf(&out), slice_str(good[i].out)));
	}
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++)
		if (copy_all(bad[i], &out) != ST_USAGE)
			fail_msg("accepted %s", bad[i]);
	buf_free(&out);
}

static void
depth_is_bounded(void **state)
{
	char text[403];
	Buf out = { 0 };

	(void) state;
	memset(text, '[', 200);
	memset(text + 200, ']', 200);
	text[400] = '\0';
	assert_int_equal(copy_all(text, &out), ST_OK);
	memset(text, '[', 201);
	memset(text + 201, ']', 201);
	text[402] = '\0';
	assert_int_equal(copy_all(text, &out), ST_USAGE);
	buf_free(&out);
}

static void
members_come_one_by_one(void **state)
{
	Json j = json_of(slice_str(" { \"a\" : 18446744073709551615 , \"\\u0062\" : [ \"x\" , \"\\n\" ] } "));
	Buf memory = { 0 };
	bool begun = false, inner = false, found;
	uint64_t n;
	Slice s;

	(void) state;
	assert_int_equal(json_member(&j, &begun, &memory, &s, &found), ST_OK);
	assert_true(found && slice_eq(s, slice_str("a")));
	assert_int_equal(json_u64(&j, &n), ST_OK);
	assert_true(n == UINT64_MAX);
	assert_int_equal(json_member(&j, &begun, &memory, &s, &found), ST_OK);
	assert_true(found && slice_eq(s, slice_str("b")));
	assert_int_equal(json_more(&j, '[', &inner, &found), ST_OK);
	assert_true(found && json_string(&j, &memory, &s) == ST_OK && slice_eq(s, slice_str("x")));
	assert_int_equal(json_more(&j, '[', &inner, &found), ST_OK);
	assert_true(found && json_string(&j, &memory, &s) == ST_OK && slice_eq(s, slice_str("\n")));
	assert_int_equal(json_more(&j, '[', &inner, &found), ST_OK);
	assert_false(found);
	assert_int_equal(json_member(&j, &begun, &memory, &s, &found), ST_OK);
	assert_false(found);
	assert_int_equal(json_end(&j), ST_OK);
	buf_free(&memory);
}

static void
numbers_are_whole_and_fit(void **state)
{
	static const char *const bad[] = { "-1", "18446744073709551616", "\"1\"", "x", "" };
	Json j;
	uint64_t n;

	(void) state;
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
		j = json_of(slice_str(bad[i]));
		assert_int_equal(json_u64(&j, &n), ST_USAGE);
	}
	j = json_of(slice_str("1.5"));
	assert_int_equal(json_u64(&j, &n), ST_OK);
	assert_int_equal(json_end(&j), ST_USAGE);
}

/* Whatever the bytes are, a member says how it is to be read. */
static void
any_bytes_come_back(void **state)
{
	Buf text = { 0 }, name_memory = { 0 }, memory = { 0 };
	Prng prng;

	(void) state;
	prng_seed(&prng, 20261125);
	for (int i = 0; i < 20000; i++) {
		uint8_t in[40];
		size_t n = prng_below(&prng, sizeof in + 1);
		bool begun = false, found;
		Slice name, back;
		Json j;

		for (size_t k = 0; k < n; k++)
			in[k] = (uint8_t) (prng_next(&prng) & (i % 2 == 0 ? 0x7f : 0xff));
		buf_clear(&text);
		assert_int_equal(buf_append(&text, "{", 1), ST_OK);
		assert_int_equal(json_put_bytes(&text, "key", slice_of(in, n)), ST_OK);
		assert_int_equal(buf_append(&text, "}", 1), ST_OK);
		j = json_of(slice_buf(&text));
		assert_int_equal(json_member(&j, &begun, &name_memory, &name, &found), ST_OK);
		if (slice_eq(name, slice_str("key")))
			assert_int_equal(json_string(&j, &memory, &back), ST_OK);
		else
			assert_int_equal(json_base64(&j, &memory, &back), ST_OK);
		assert_true(slice_eq(back, slice_of(in, n)));
		assert_int_equal(json_member(&j, &begun, &name_memory, &name, &found), ST_OK);
		assert_false(found);
	}
	buf_free(&text);
	buf_free(&name_memory);
	buf_free(&memory);
}

static void
whole_numbers_have_many_spellings(void **state)
{
	static const struct {
		const char *in;
		uint64_t out;
	} good[] = { { "0", 0 },
				 { "0.0e999999999999", 0 },
				 { "12.000", 12 },
				 { "\"12\"", 12 },
				 { "0.012e3", 12 },
				 { "1200E-2", 12 },
				 { "9007199254740993.0", UINT64_C(9007199254740993) },
				 { "1.8446744073709551615e19", UINT64_MAX } };
	static const char *const bad[] = {
		"", "-", "1.", ".5", "1.5", "1e", "15e-1", "1e20", "18446744073709551616", "\"1", "\"1s\""
	};
	bool negative;
	uint64_t n;

	(void) state;
	for (size_t i = 0; i < sizeof good / sizeof *good; i++) {
		Json j = json_of(slice_str(good[i].in));

		assert_int_equal(json_whole(&j, &negative, &n), ST_OK);
		assert_int_equal(json_end(&j), ST_OK);
		assert_true(n == good[i].out && !negative);
	}
	for (size_t i = 0; i < sizeof bad / sizeof *bad; i++) {
		Json j = json_of(slice_str(bad[i]));

		assert_int_equal(json_whole(&j, &negative, &n), ST_USAGE);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(values_are_copied_as_they_are), cmocka_unit_test(depth_is_bounded),
		cmocka_unit_test(members_come_one_by_one),       cmocka_unit_test(numbers_are_whole_and_fit),
		cmocka_unit_test(any_bytes_come_back),           cmocka_unit_test(whole_numbers_have_many_spellings),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
