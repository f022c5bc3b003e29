/* test_json.c - JSON documents in Redis' format: text, CBOR with its typed arrays, and what is refused. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/escape.h"
#include "rdb/rdb.h"

#define MODULE_TYPE 7
#define TEXT_MAX 1000

static Status
keep_text(void *text, const Item *item)
{
	return buf_printf(text, "%.*s", (int) item->member.len, (const char *) item->member.data);
}

/* Reads a document of this version, whose string is given in hexadecimal digits. *text is a C string afterwards. */
static Status
read_document(uint8_t version, const char *hex, Buf *text)
{
	const uint8_t head[] = { 0x81, 0x45, 0xe2, 0x52, 0x38, 0xdf, 0x91, 0x2c, version, 5 };
	Buf string = {}, value = {};
	RdbReader r = { .string_max = TEXT_MAX };
	Status st;

	for (; *hex != '\0'; hex += 2)
		assert_int_equal(
			buf_append(&string, &(uint8_t){ (uint8_t) (hex_digit(hex[0]) * 16 + hex_digit(hex[1])) }, 1),
			ST_OK);
	assert_int_equal(buf_append(&value, head, sizeof head), ST_OK);
	assert_int_equal(rdb_put_string(&value, slice_buf(&string)), ST_OK);
	assert_int_equal(buf_append(&value, "", 1), ST_OK);
	r.bytes = slice_buf(&value);
	buf_clear(text);
	st = rdb_read_value(&r, MODULE_TYPE, keep_text, text);
	assert_int_equal(buf_append(text, "", 1), ST_OK);
	/* An import has to be able to go on after a key that it refuses. */
	assert_int_equal(r.passed_over, st == ST_BAD_VERSION);
	assert_int_equal(r.bytes.len, 0);
	rdb_reader_free(&r);
	buf_free(&string);
	buf_free(&value);
	return st;
}

static void
cbor_gives_the_text_that_redis_prints(void **)
{
	static const char *const cases[][2] = {
		{ "8400171818190100", "[0,23,24,256]" },
		{ "821bffffffffffffffff3b7fffffffffffffff", "[18446744073709551615,-9223372036854775808]" },
		{ "83f4f5f6", "[false,true,null]" },
		{ "84f93c00f9c400f97bfff90003", "[1.0,-4.0,65504.0,1.7881393432617188e-7]" },
		{ "82fa3e99999afb3ff199999999999a", "[0.30000001192092896,1.1]" },
		{ "a26162806161a16063220041", "{\"b\":[],\"a\":{\"\":\"\\\"\\u0000A\"}}" },
		{ "62c3bc", "\"ü\"" },
		{ "82d8404201ffd8484201ff", "[[1,255],[1,-1]]" },
		{ "82d8454401000080d84d4401000080", "[[1,32768],[1,-32768]]" },
		{ "82d84644feffffffd84e44feffffff", "[[4294967294],[-2]]" },
		{ "82d84748feffffffffffffffd84f48feffffffffffffff", "[[18446744073709551614],[-2]]" },
		{ "d85444003e00c4", "[1.5,-4.0]" },
		{ "d8554c9a99993edb0f49400000c842", "[0.3,3.1415927,100.0]" },
		{ "d856489a9999999999f13f", "[1.1]" },
		{ "da0001000044803f20c0", "[1.0,-2.5]" },
		{ "d85540", "[]" },
	};
	Buf text = {};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
		assert_int_equal(read_document(4, cases[i][0], &text), ST_OK);
		assert_string_equal((const char *) text.data, cases[i][1]);
	}
	buf_free(&text);
}

static void
damaged_cbor_is_refused(void **)
{
	static const char *const cases[] = {
		"",
		"0000",
		"8201",
		"9bffffffffffffffff",
		"7bffffffffffffffff",
		"9f01ff",
		"4101",
		"a10101",
		"61ff",
		"f97c00",
		"f7",
		"3b8000000000000000",
		"d855420000",
		"d855440000c07f",
		"d84001",
		"19ff",
	};
	Buf text = {};

	for (size_t i = 0; i < sizeof cases / sizeof *cases; i++)
		assert_int_equal(read_document(4, cases[i], &text), ST_CORRUPT);
	buf_free(&text);
}

static Status
read_repeated(const char *head, const char *piece, int n, Buf *text)
{
	Buf hex = {};
	Status st;

	assert_int_equal(buf_printf(&hex, "%s", head), ST_OK);
	for (int i = 0; i < n; i++)
		assert_int_equal(buf_printf(&hex, "%s", piece), ST_OK);
	assert_int_equal(buf_append(&hex, "f6", sizeof "f6"), ST_OK);
	st = read_document(4, (const char *) hex.data, text);
	buf_free(&hex);
	return st;
}

static void
depth_and_size_have_limits(void **)
{
	Buf text = {};

	assert_int_equal(read_repeated("", "81", 128, &text), ST_OK);
	assert_int_equal(read_repeated("", "81", 129, &text), ST_BAD_VERSION);
	assert_int_equal(read_repeated("990200", "f6", 511, &text), ST_VALUE_TOO_LARGE);
	buf_free(&text);
}

static void
only_versions_3_and_4_are_read(void **)
{
	Buf text = {};

	assert_int_equal(read_document(3, "5b20316532205d", &text), ST_OK);
	assert_string_equal((const char *) text.data, "[100.0]");
	assert_int_equal(read_document(3, "5b", &text), ST_BAD_VERSION);
	assert_int_equal(read_document(4, "c101", &text), ST_BAD_VERSION);
	for (uint8_t version = 0; version < 7; version++)
		assert_int_equal(read_document(version, "31", &text),
						 version == 3 || version == 4 ? ST_OK : ST_BAD_VERSION);
	buf_free(&text);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(cbor_gives_the_text_that_redis_prints),
		cmocka_unit_test(damaged_cbor_is_refused),
		cmocka_unit_test(depth_and_size_have_limits),
		cmocka_unit_test(only_versions_3_and_4_are_read),
	};

	return cmocka_run_group_tests(tests, nullptr, nullptr);
}
