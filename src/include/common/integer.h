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

/* Longest one: "-9223372036854775808". */
#define INTEGER_TEXT_MAX 20

/* False: it is none, or not written in the one way that counts: no plus, blanks, leading zeros or "-0". */
bool integer_parse(Slice s, int64_t *out);
/* Digits only, leading zeros too. False: they are none, or it does not fit. */
bool integer_parse_u64(Slice s, uint64_t *out);
/* Its digits, at most INTEGER_TEXT_MAX and no zero byte behind them. Returns how many. Cheaper than printf. */
size_t integer_format_u64(uint64_t n, char *out);
/* The same with a sign. */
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

/* For qsort() and bsearch(). */
static inline int
u64_order(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *) a, y = *(const uint64_t *) b;

	return (x > y) - (x < y);
}

#endif
