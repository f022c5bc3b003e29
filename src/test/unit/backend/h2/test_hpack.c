/*
 * test_hpack.c - header blocks: the examples of RFC 7541, the table against a model, and blocks that are wrong.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "backend/hpack.h"
#include "common/escape.h"
#include "common/prng.h"

static Hpack decoder;
static Buf seen; /* "name=value;" for each field */

static void
note(void *arg, Slice name, Slice value)
{
	assert_int_equal(buf_printf(arg, "%.*s=%.*s;", (int) name.len, (const char *) name.data, (int) value.len,
								(const char *) value.data),
					 ST_OK);
}

static Status
decode(Slice block)
{
	buf_clear(&seen);
	return hpack_decode(&decoder, block, note, &seen);
}

static Status
decode_hex(const char *hex)
{
	uint8_t bytes[128];
	size_t n = strlen(hex) / 2;

	for (size_t i = 0; i < n; i++)
		bytes[i] = (uint8_t) (hex_digit(hex[2 * i]) << 4 | hex_digit(hex[2 * i + 1]));
	return decode(slice_of(bytes, n));
}

static void
expect(const char *hex, const char *fields, uint32_t table_size)
{
	assert_int_equal(decode_hex(hex), ST_OK);
	assert_true(slice_eq(slice_buf(&seen), slice_str(fields)));
	assert_int_equal(decoder.size, table_size);
}

static int
begin(void **state)
{
	(void) state;
	hpack_init(&decoder);
	return 0;
}

static int
end(void **state)
{
	(void) state;
	hpack_free(&decoder);
	buf_free(&seen);
	return 0;
}

/* Appendix C.4. */
static void
requests_with_huffman_strings(void **state)
{
	(void) state;
	expect("828684418cf1e3c2e5f23a6ba0ab90f4ff",
		   ":method=GET;:scheme=http;:path=/;:authority=www.example.com;", 57);
	expect("828684be5886a8eb10649cbf",
		   ":method=GET;:scheme=http;:path=/;:authority=www.example.com;cache-control=no-cache;", 110);
	expect("828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf",
		   ":method=GET;:scheme=https;:path=/index.html;:authority=www.example.com;custom-key=custom-value;",
		   164);
}

static void
a_lower_limit_evicts(void **state)
{
	(void) state;
	expect("4001610131"
		   "4001620132",
		   "a=1;b=2;", 68);
	expect("3f03be", "b=2;", 34);
	expect("7e0133be", "b=3;b=3;", 34); /* it evicts the entry that it has its name from */
	expect("7e023434", "b=44;", 0);     /* too large for the table */
	assert_int_equal(decode_hex("be"), ST_PROTOCOL);
}

static void
wrong_blocks(void **state)
{
	static const char *const blocks[] = {
		"80",                         /* index 0 */
		"be",                         /* beyond the table */
		"ff",                         /* a number that is cut off */
		"ffffffffffffffffffffff7f",   /* one that is too long */
		"0001",                       /* a name that is cut off */
		"000161",                     /* no value */
		"3fe21f",                     /* a table of 4097 bytes */
		"8220",                       /* a limit after a field */
		"00016181ff",                 /* a whole byte of padding */
		"0001618100",                 /* padding with zeros */
		"00016184ffffffff",           /* the end-of-string symbol */
		"0001617fffffffffffffffff7f", /* a length near 2^63 */
	};

	(void) state;
	for (size_t i = 0; i < sizeof blocks / sizeof *blocks; i++)
		assert_int_equal(decode_hex(blocks[i]), ST_PROTOCOL);
}

/* Entries of random sizes move through the table. Each older one that fits must still be what was added. */
static void
table_against_a_model(void **state)
{
	enum { FIELDS = 3000, FIRST_DYNAMIC = 62 };
	static uint16_t len[FIELDS];
	char value[600];
	Buf block = { 0 };
	Prng random;

	(void) state;
	prng_seed(&random, 1);
	for (int n = 0; n < FIELDS; n++) {
		size_t size = 0;

		len[n] = (uint16_t) prng_below(&random, n % 500 < 100 ? 4 : sizeof value);
		memset(value, 'a' + n % 26, sizeof value);
		buf_clear(&block);
		assert_int_equal(hpack_put(&block, "x", slice_of(value, len[n])), ST_OK);
		block.data[0] = 0x40; /* add it to the table */
		assert_int_equal(decode(slice_buf(&block)), ST_OK);
		for (int age = 0; age <= n && age < 127 - FIRST_DYNAMIC && size <= HPACK_TABLE_SIZE; age++) {
			uint8_t indexed = (uint8_t) (0x80 | (FIRST_DYNAMIC + age));

			size += 1U + len[n - age] + HPACK_ENTRY_OVERHEAD;
			assert_int_equal(decode(slice_of(&indexed, 1)), size <= HPACK_TABLE_SIZE ? ST_OK : ST_PROTOCOL);
			memset(value, 'a' + (n - age) % 26, sizeof value);
			assert_true(size > HPACK_TABLE_SIZE ||
						slice_eq(slice_of(seen.data + 2, seen.len - 3), slice_of(value, len[n - age])));
		}
	}
	buf_free(&block);
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(requests_with_huffman_strings, begin, end),
		cmocka_unit_test_setup_teardown(a_lower_limit_evicts, begin, end),
		cmocka_unit_test_setup_teardown(wrong_blocks, begin, end),
		cmocka_unit_test_setup_teardown(table_against_a_model, begin, end),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
