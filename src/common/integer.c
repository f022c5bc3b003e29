/*
 * integer.c - reading decimal integers strictly. Pure.
 *
 * strtoll() needs a terminating zero, and accepts blanks and "+". Values and arguments here are byte strings with a
 * length, and an increment accepts only the one canonical form of a number. This file also writes numbers, more
 * cheaply than printf().
 */
#include "common/integer.h"

#include <stdckdint.h>

bool
integer_parse(Slice s, int64_t *out)
{
	bool negative = s.len > 0 && s.data[0] == '-';
	size_t first = negative ? 1 : 0;
	int64_t v = 0;

	if (s.len == first || s.len > INTEGER_TEXT_MAX || (s.data[first] == '0' && s.len > 1))
		return false;
	for (size_t i = first; i < s.len; i++) {
		int digit = s.data[i] - '0';

		if (digit < 0 || digit > 9 || ckd_mul(&v, v, 10) || ckd_add(&v, v, negative ? -digit : digit))
			return false;
	}
	*out = v;
	return true;
}

bool
integer_parse_u64(Slice s, uint64_t *out)
{
	*out = 0;
	for (size_t i = 0; i < s.len; i++)
		if (s.data[i] < '0' || s.data[i] > '9' || ckd_mul(out, *out, 10) ||
			ckd_add(out, *out, (uint64_t) (s.data[i] - '0')))
			return false;
	return s.len > 0;
}

size_t
integer_format_u64(uint64_t n, char *out)
{
	char digits[INTEGER_TEXT_MAX];
	size_t len = 0;

	do
		digits[len++] = (char) ('0' + n % 10);
	while ((n /= 10) > 0);
	for (size_t i = 0; i < len; i++)
		out[i] = digits[len - 1 - i];
	return len;
}

size_t
integer_format(int64_t n, char *out)
{
	if (n >= 0)
		return integer_format_u64((uint64_t) n, out);
	out[0] = '-';
	return 1 + integer_format_u64(0 - (uint64_t) n, out + 1);
}
