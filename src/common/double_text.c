/*
 * double_text.c - a double as text, in the forms of Redis' answers. Pure.
 *
 * Clients get the scores of sorted sets as text, so kvd has to print the same digits as Redis. Redis 7.0 prints 17,
 * and later releases the fewest that give the same number again. printf() has no such format, so this file searches
 * for them.
 */
#include "common/double_text.h"

#include <float.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/integer.h"
#include "common/kv_assert.h"

#define WHOLE_MAX 0x1p62 /* Whole numbers up to this size are printed with all their digits. */
#define SHORT_LIMIT 1e15 /* Below this limit, no two different strings of digits give the same double. */
#define DIGITS_MAX 17
#define PLAIN_ZEROS_MAX 7 /* A whole number that ends in more zeros than this gets an exponent. */
/* A number with more decimals than this gets an exponent, unless PLAIN_EXPONENT_MAX applies. */
#define PLAIN_DECIMALS_MAX 6
/* A number whose decimal exponent is at most this far from 0 is printed without an exponent. */
#define PLAIN_EXPONENT_MAX 3
/* In a JSON document, a number with a decimal exponent in this range is printed without it. */
#define JSON_EXPONENT_MIN (-5)
#define JSON_EXPONENT_MAX 15

/* A decimal number, whose value is `digits` times 10 to the power of `scale`. */
typedef struct Decimal {
	uint64_t digits;
	int scale;
} Decimal;

/*
 * Finds the fewest decimals that give `d` again, and returns false if that needs 16 digits or more. Most scores have
 * few decimals, and need no printf(), because a division of exact numbers is rounded correctly.
 */
static bool
find_short(double d, Decimal *out)
{
	double power = 1;

	for (int decimals = 1; decimals <= DBL_DIG; decimals++) {
		double back;

		power *= 10;
		if (d * power >= SHORT_LIMIT)
			return false;
		*out = (Decimal){ (uint64_t) (d * power + 0.5), -decimals };
		back = (double) out->digits / power;
		if (back == d)
			return true;
	}
	return false;
}

static Decimal
find_by_trying(double d)
{
	char text[DOUBLE_TEXT_MAX];
	const char *at = text;
	int n = d < DBL_MIN ? 0 : DBL_DIG - 1;
	Decimal found = { 0 };

	do
		(void) snprintf(text, sizeof text, "%.*e", n++, d);
	while (n < DIGITS_MAX && strtod(text, NULL) != d);
	for (; *at != 'e'; at++)
		if (*at != '.')
			found.digits = found.digits * 10 + (uint64_t) (*at - '0');
	found.scale = (int) strtol(at + 1, NULL, 10) - (n - 1);
	return found;
}

/* With memcpy(), the null check of the undefined-behaviour sanitizer makes GCC warn of a copy out of bounds. */
static char *
put(char *to, const char *from, int n)
{
	for (int i = 0; i < n; i++)
		to[i] = from[i];
	return to + n;
}

static char *
put_zeros(char *to, int n)
{
	memset(to, '0', (size_t) n);
	return to + n;
}

/* REQUIRES a finite number above 0. The digits do not end in a zero. */
static Decimal
find_fewest(double d)
{
	Decimal x;

	KV_DEBUG_ASSERT(d > 0);
	if (!find_short(d, &x))
		x = find_by_trying(d);
	for (; x.digits % 10 == 0; x.digits /= 10)
		x.scale++;
	return x;
}

/* Writes n digits with a point, so that the first stands for 10 to the power of `exponent`, which is below n - 1. */
static char *
put_fraction(char *to, const char *digits, int n, int exponent)
{
	if (exponent < 0)
		return put(put_zeros(put(to, "0.", 2), -exponent - 1), digits, n);
	return put(put(put(to, digits, exponent + 1), ".", 1), digits + exponent + 1, n - exponent - 1);
}

/* Writes n digits and an exponent. `plus` says whether a positive exponent has a sign. */
static char *
put_scientific(char *to, const char *digits, int n, int exponent, bool plus)
{
	to = n > 1 ? put_fraction(to, digits, n, 0) : put(to, digits, 1);
	to = put(to, "e+", plus && exponent >= 0 ? 2 : 1);
	return to + integer_format(exponent, to);
}

/*
 * Writes `d` with the fewest digits that give it again, and returns the end of the text. REQUIRES a finite number above
 * 0.
 */
static char *
put_fewest(char *to, double d)
{
	char digits[INTEGER_TEXT_MAX];
	Decimal x = find_fewest(d);
	int n = (int) integer_format_u64(x.digits, digits), exponent = x.scale + n - 1;

	if (x.scale >= 0 && x.scale <= PLAIN_ZEROS_MAX)
		return put_zeros(put(to, digits, n), x.scale);
	if (x.scale < 0 && (-x.scale <= PLAIN_DECIMALS_MAX || abs(exponent) <= PLAIN_EXPONENT_MAX))
		return put_fraction(to, digits, n, exponent);
	return put_scientific(to, digits, n, exponent, true);
}

Slice
double_text(double d, DoubleDigits digits, char room[DOUBLE_TEXT_MAX])
{
	char *end = signbit(d) ? put(room, "-", 1) : room;
	double size = fabs(d);

	if (isinf(d))
		end = put(end, "inf", 3);
	else if (isnan(d))
		end = put(end, "nan", 3);
	else if (size <= (digits == DIGITS_ALL ? SHORT_LIMIT : WHOLE_MAX) && size == (double) (uint64_t) size)
		end += integer_format_u64((uint64_t) size, end);
	else if (digits == DIGITS_ALL)
		end += snprintf(end, DOUBLE_TEXT_MAX - 1, "%.17g", size);
	else
		end = put_fewest(end, size);
	*end = '\0';
	return slice_of(room, (size_t) (end - room));
}

Slice
double_json_text(double d, char room[DOUBLE_TEXT_MAX])
{
	char digits[INTEGER_TEXT_MAX], *end = signbit(d) ? put(room, "-", 1) : room;
	Decimal x = d == 0 ? (Decimal){ 0 } : find_fewest(fabs(d));
	int n = (int) integer_format_u64(x.digits, digits), exponent = x.scale + n - 1;

	if (exponent < JSON_EXPONENT_MIN || exponent > JSON_EXPONENT_MAX)
		end = put_scientific(end, digits, n, exponent, false);
	else if (x.scale >= 0)
		end = put(put_zeros(put(end, digits, n), x.scale), ".0", 2);
	else
		end = put_fraction(end, digits, n, exponent);
	return slice_of(room, (size_t) (end - room));
}
