/*
 * integer.h - the order of 64-bit integers, and their decimal text as increments take and make it.
 *
 * Counters are stored as decimal text without a terminating zero, so each increment parses and prints a number. The C
 * library's functions accept too much for that, and cost more.
 */
#ifndef COMMON_INTEGER_H
#define COMMON_INTEGER_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bytes.h"

/* The length of the longest 64-bit integer in decimal, such as "-9223372036854775808", without a zero byte. */
#define INTEGER_TEXT_MAX 20

/*
 * Parses a decimal integer in its canonical form. Returns false for an overflow and for any other text, such as one
 * with a plus, blanks or leading zeros, or "-0".
 */
bool integer_parse(Slice s, int64_t *out);
/* Parses decimal digits, which may have leading zeros. Returns false if `s` is empty, has other bytes, or overflows. */
bool integer_parse_u64(Slice s, uint64_t *out);
/*
 * Writes `n` in decimal, without a terminating zero, and returns the length, which is at most INTEGER_TEXT_MAX. This is
 * cheaper than printf().
 */
size_t integer_format_u64(uint64_t n, char *out);
/* Writes a signed `n` in decimal, without a terminating zero, and returns the length, at most INTEGER_TEXT_MAX. */
size_t integer_format(int64_t n, char *out);

static inline uint64_t
max_u64(uint64_t a, uint64_t b)
{
	return a > b ? a : b;
}

static inline uint64_t
min_u64(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

/* Compares two uint64_t values, for qsort() and bsearch(). */
static inline int
u64_order(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *) a, y = *(const uint64_t *) b;

	return (x > y) - (x < y);
}

#endif
