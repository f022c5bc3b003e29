/*
 * test_resp_bits.c - rows of bits, beside the simplest way to count, find and change them.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "../../../../backend/resp/commands/resp_bits.h"
#include "common/prng.h"

static void
ranges(void **state)
{
	static const struct {
		int64_t from, to, len, first, last; /* last < first: nothing */
	} wanted[] = {
		{ 0, -1, 5, 0, 4 },   { 1, 2, 5, 1, 2 },      { -3, -2, 5, 2, 3 },
		{ 0, 100, 5, 0, 4 },  { 5, 10, 5, 0, -1 },    { 3, 2, 5, 0, -1 },
		{ 0, -1, 0, 0, -1 },  { -100, -50, 5, 0, 0 }, { INT64_MIN, INT64_MAX, 5, 0, 4 },
		{ 0, -100, 5, 0, 0 },
	};

	(void) state;
	for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
		int64_t from = wanted[i].from, to = wanted[i].to;
		bool some = resp_range(&from, &to, (uint64_t) wanted[i].len);

		assert_int_equal(some, wanted[i].first <= wanted[i].last);
		if (some)
			assert_true(from == wanted[i].first && to == wanted[i].last);
	}
}

static void
counting_and_finding(void **state)
{
	uint8_t bytes[40] = { 0 };
	Slice s = slice_of(bytes, sizeof bytes);
	Prng g;

	(void) state;
	prng_seed(&g, 2);
	for (int n = 0; n < 20000; n++) {
		uint64_t from = prng_below(&g, sizeof bytes * 8), to = from + prng_below(&g, sizeof bytes * 8 - from);
		uint64_t ones = 0;
		int64_t first[2] = { -1, -1 };

		/* long rows of equal bits, too */
		for (size_t i = 0; i < sizeof bytes; i++)
			bytes[i] = (uint8_t) (n % 3 == 0 ? prng_next(&g) : n % 3 == 1 ? 0 : 0xff);
		bytes[prng_below(&g, sizeof bytes)] = (uint8_t) prng_next(&g);
		for (uint64_t i = from; i <= to; i++) {
			bool bit = (bytes[i / 8] >> (7 - i % 8) & 1) != 0;

			assert_int_equal(bits_get(s, i), bit);
			ones += bit;
			if (first[bit] < 0)
				first[bit] = (int64_t) i;
		}
		assert_int_equal(bits_count(s, from, to), ones);
		assert_int_equal(bits_find(s, false, from, to), first[0]);
		assert_int_equal(bits_find(s, true, from, to), first[1]);
	}
	assert_false(bits_get(s, sizeof bytes * 8));
	assert_false(bits_get(s, UINT64_MAX));
}

static void
combining(void **state)
{
	static const struct {
		BitsOp op;
		const char *result;
	} wanted[] = { { BITS_AND, "\x30\x00\x00" },
				   { BITS_OR, "\xff\x0f\x55" },
				   { BITS_XOR, "\xcf\x0f\x55" },
				   { BITS_NOT, "\x0f\xf0\x55" } };

	(void) state;
	for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
		uint8_t into[3] = { 0x3f, 0, 0x55 };

		if (wanted[i].op == BITS_AND)
			into[0] = 0x30;
		bits_combine(wanted[i].op, into, sizeof into, slice_of("\xf0\x0f", 2));
		assert_memory_equal(into, wanted[i].result, sizeof into);
	}
}

/* A field at an odd place: what was written is read, its neighbours stay. */
static void
fields(void **state)
{
	Prng g;

	(void) state;
	prng_seed(&g, 3);
	for (int n = 0; n < 20000; n++) {
		uint8_t bytes[12], before[12];
		BitField f = { .at = prng_below(&g, 32), .bits = 1 + (int) prng_below(&g, 64), .is_signed = true };
		int64_t v = (int64_t) prng_next(&g) >> (64 - f.bits);

		for (size_t i = 0; i < sizeof bytes; i++)
			before[i] = bytes[i] = (uint8_t) prng_next(&g);
		field_set(bytes, f, v);
		assert_true(field_get(slice_of(bytes, sizeof bytes), f) == v);
		for (uint64_t i = 0; i < sizeof bytes * 8; i++)
			if (i < f.at || i >= f.at + (uint64_t) f.bits)
				assert_int_equal(bits_get(slice_of(bytes, sizeof bytes), i),
								 bits_get(slice_of(before, sizeof before), i));
		if (f.bits < 64 && v < 0) {
			f.is_signed = false;
			assert_true((uint64_t) field_get(slice_of(bytes, sizeof bytes), f) ==
						(uint64_t) v + (1ULL << f.bits));
		}
	}
}

static void
overflows(void **state)
{
	static const struct {
		BitField f;
		int64_t n, step, wrapped, saturated;
		bool fits;
	} wanted[] = {
		{ { 0, 8, true }, 100, 27, 127, 127, true },
		{ { 0, 8, true }, 100, 28, -128, 127, false },
		{ { 0, 8, true }, -100, -29, 127, -128, false },
		{ { 0, 8, true }, 200, 0, -56, 127, false },
		{ { 0, 8, true }, -200, 0, 56, -128, false },
		{ { 0, 16, true }, INT64_MIN, 0, 0, 32767, false },
		{ { 0, 8, false }, 255, 1, 0, 255, false },
		{ { 0, 8, false }, 0, -1, 255, 0, false },
		{ { 0, 8, false }, -1, 0, 255, 255, false },
		{ { 0, 1, true }, 0, 1, -1, 0, false },
		{ { 0, 63, false }, INT64_MAX, 1, 0, INT64_MAX, false },
		{ { 0, 63, false }, 5, INT64_MIN, 5, 0, false },
		{ { 0, 64, true }, INT64_MAX, 1, INT64_MIN, INT64_MAX, false },
		{ { 0, 64, true }, INT64_MIN, -1, INT64_MAX, INT64_MIN, false },
		{ { 0, 64, true }, INT64_MIN, INT64_MAX, -1, -1, true },
		{ { 0, 64, true }, -1, INT64_MIN, INT64_MAX, INT64_MIN, false },
	};
	int64_t result;

	(void) state;
	for (size_t i = 0; i < sizeof wanted / sizeof *wanted; i++) {
		assert_true(field_step(wanted[i].f, wanted[i].n, wanted[i].step, FIELD_WRAP, &result));
		assert_true(result == wanted[i].wrapped);
		assert_true(field_step(wanted[i].f, wanted[i].n, wanted[i].step, FIELD_SATURATE, &result));
		assert_true(result == wanted[i].saturated);
		assert_int_equal(field_step(wanted[i].f, wanted[i].n, wanted[i].step, FIELD_FAIL, &result),
						 wanted[i].fits);
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(ranges),    cmocka_unit_test(counting_and_finding),
		cmocka_unit_test(combining), cmocka_unit_test(fields),
		cmocka_unit_test(overflows),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
