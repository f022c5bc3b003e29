/* test_file.c - files of newer servers: versions, the bytes on which Redis and Valkey disagree, and templates. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "rdb/rdb.h"

#define BYTES(text) slice_of(text, sizeof(text) - 1)
#define END "\xff\0\0\0\0\0\0\0\0"
/* The template 5 has the fields a and 7. */
#define TEMPLATE "\xf2\5\2\1a\xc0\7"
/* The key h as a listpack of so many bytes. */
#define PACKED(size, elements) "\36\1h" size size "\0\0\0\xff\xff" elements "\xff"

static Status
describe_field(void *text, const Item *item)
{
	return buf_printf(text, " %.*s=%.*s%s", (int) item->member.len, (const char *) item->member.data,
					  (int) item->value.len, item->value.len > 0 ? (const char *) item->value.data : "",
					  item->kind == ITEM_TIMED_FIELD ? "!" : "");
}

static Status
describe_keys(RdbReader *r, Buf *text)
{
	for (;;) {
		RdbRecord record;

		KV_TRY(rdb_read_record(r, &record));
		if (record.kind == RDB_END)
			return ST_OK;
		KV_TRY(buf_printf(text, "/%.*s", (int) record.name.len, (const char *) record.name.data));
		KV_TRY(rdb_read_value(r, record.encoding, describe_field, text));
	}
}

/* `expected` is the keys with their fields, or a part of the failure's text. */
static void
check_file(Slice file, Status wanted, const char *expected)
{
	RdbReader r = { .bytes = file, .string_max = SIZE_MAX };
	Buf text = { 0 };

	assert_int_equal(describe_keys(&r, &text), wanted);
	assert_int_equal(buf_append(&text, "", 1), ST_OK);
	if (wanted == ST_OK)
		assert_string_equal((const char *) text.data, expected);
	else
		assert_non_null(strstr(status_detail(), expected));
	assert_false(r.passed_over);
	rdb_reader_free(&r);
	buf_free(&text);
}

static void
each_server_has_its_own_bytes(void **state)
{
	(void) state;
	check_file(BYTES("REDIS0019\26\1h\1\11\1f\1v" END), ST_OK, "/h f=v!");
	check_file(BYTES("VALKEY090\26\1h\1\1f\1v\11\0\0\0\0\0\0\0" END), ST_OK, "/h f=v!");
	check_file(BYTES("REDIS0015\27\1h\17\17\0\0\0\3\0\x81k\2\x81v\2\11\1\xff" END), ST_OK, "/h k=v!");
	check_file(BYTES("VALKEY081\27\1h\17\17\0\0\0\3\0\x81k\2\x81v\2\11\1\xff" END), ST_BAD_VERSION,
			   "path hash");
	check_file(BYTES("REDIS0015\30\1h\11\0\0\0\0\0\0\0\1\1\1f\1v" END), ST_OK, "/h f=v!");
	check_file(BYTES("VALKEY082\30\1h\11\0\0\0\0\0\0\0\1\1\1f\1v" END), ST_BAD_VERSION, "type 24");
	check_file(BYTES("VALKEY081\34\1a\0\0" END), ST_BAD_VERSION, "type 28");
	check_file(BYTES("VALKEY081" TEMPLATE END), ST_BAD_VERSION, "kind 242");
	check_file(BYTES("VALKEY081\x6b\1k\0" END), ST_BAD_VERSION, "type 107");
	check_file(BYTES("VALKEY081\xf3" END), ST_BAD_VERSION, "slot");
	check_file(BYTES("REDIS0015\xf3" END), ST_BAD_VERSION, "metadata");
	check_file(BYTES("REDIS0016\xf1" END), ST_BAD_VERSION, "kind 241");
}

static void
hashes_take_their_names_from_templates(void **state)
{
	(void) state;
	check_file(BYTES("REDIS0015" TEMPLATE PACKED("\16", "\5\1\x81v\2\11\1") END), ST_OK, "/h a=v 7=9");
	check_file(BYTES("REDIS0015" TEMPLATE "\xf2\x81\1\0\0\0\0\0\0\0\1\0\xfe\1"
					 "\40\1h\x81\1\0\0\0\0\0\0\0\1x\40\1i\5\0\xc0\3" END),
			   ST_OK, "/h =x/i a= 7=3");
}

static void
wrong_templates_are_damage(void **state)
{
	(void) state;
	check_file(BYTES("REDIS0015" TEMPLATE TEMPLATE END), ST_CORRUPT, "a template");
	check_file(BYTES("REDIS0015\xf2\5\0" END), ST_CORRUPT, "a template");
	check_file(BYTES("REDIS0015\xf2\5\x81\x7f\0\0\0\0\0\0\0\1a"), ST_CORRUPT, "ends too early");
	check_file(BYTES("REDIS0015\40\1h\5\1v\1w" END), ST_CORRUPT, "the id");
	check_file(BYTES("REDIS0015" TEMPLATE PACKED("\16", "\6\1\x81v\2\11\1") END), ST_CORRUPT, "the id");
	check_file(BYTES("REDIS0015" TEMPLATE PACKED("\7", "") END), ST_CORRUPT, "a listpack");
	check_file(BYTES("REDIS0015" TEMPLATE PACKED("\13", "\5\1\1\1") END), ST_CORRUPT, "a hash with");
	check_file(BYTES("REDIS0015" TEMPLATE PACKED("\17", "\5\1\1\1\2\1\3\1") END), ST_CORRUPT, "a hash with");
	check_file(BYTES("REDIS0015" TEMPLATE "\40\1h\5\1v" END), ST_CORRUPT, "is damaged");
}

#define NAME_BYTES 0x10000

/* An RdbSource that gives names of 64 kB without end. */
static Status
give_name(void *given, Slice *bytes)
{
	static const uint8_t name[5 + NAME_BYTES] = { 0x80, 0, 1, 0, 0 };

	*(size_t *) given += NAME_BYTES;
	*bytes = slice_of(name, sizeof name);
	return ST_OK;
}

static void
templates_have_a_bound(void **state)
{
	size_t given = 0;
	RdbReader r = { .bytes = BYTES("REDIS0015\xf2\0\x80\0\1\0\0"),
					.source = give_name,
					.arg = &given,
					.string_max = SIZE_MAX };
	RdbRecord record;

	(void) state;
	assert_int_equal(rdb_read_record(&r, &record), ST_BAD_VERSION);
	assert_int_equal(given, RDB_TEMPLATES_MAX);
	rdb_reader_free(&r);
}

/* The value is the one that catalogues give for CRC-64/REDIS. */
static void
the_checksum_is_the_same_in_any_pieces(void **state)
{
	uint8_t bytes[4096];
	uint64_t whole, bytewise = 0;

	(void) state;
	assert_true(rdb_crc64(0, slice_str("123456789")) == UINT64_C(0xe9c6d914c4b8d9ca));
	for (size_t i = 0; i < sizeof bytes; i++) {
		bytes[i] = (uint8_t) (i * i / 7);
		bytewise = rdb_crc64(bytewise, slice_of(bytes + i, 1));
	}
	for (size_t cut = 0; cut <= 16; cut++) {
		whole = rdb_crc64(rdb_crc64(0, slice_of(bytes, cut)), slice_of(bytes + cut, sizeof bytes - cut));
		assert_true(whole == bytewise);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(each_server_has_its_own_bytes),
		cmocka_unit_test(hashes_take_their_names_from_templates),
		cmocka_unit_test(wrong_templates_are_damage),
		cmocka_unit_test(templates_have_a_bound),
		cmocka_unit_test(the_checksum_is_the_same_in_any_pieces),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
