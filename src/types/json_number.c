/*
 * json_number.c - the numbers of JSON documents: their normal form, their order and their arithmetic. Pure.
 *
 * A number without a point and an exponent is an exact integer, if 64 bits hold it. Any other is a double, which is
 * always printed with a point or an exponent. So the text alone tells the two kinds apart (types/json_value.h).
 */
#include <float.h>
#include <math.h>
#include <stdckdint.h>
#include <stdlib.h>

#include "common/double_text.h"
#include "common/integer.h"
#include "types/json_value.h"

static Slice
without_sign(Slice number)
{
	return slice_after(number, number.data[0] == '-');
}

/* Recognises most numbers that are in normal form already, which saves converting them twice. */
static bool
is_plainly_normal(Slice written)
{
	Slice digits = without_sign(written);
	size_t point = 0;
	uint64_t large;
	int64_t small;

	for (size_t i = 0; i < digits.len; i++) {
		if (digits.data[i] > '9')
			return false;
		if (digits.data[i] == '.')
			point = i;
	}
	if (point == 0)
		return (digits.len <= DBL_DIG && digits.data[0] != '0') || integer_parse(written, &small) ||
			   integer_parse_u64(written, &large);
	return digits.len <= DBL_DIG + 1 && (digits.data[digits.len - 1] != '0' || point == digits.len - 2) &&
		   !slice_has_prefix(digits, slice_str("0.00000"));
}

static Status
put_double(Buf *out, double d, const char *what)
{
	char room[DOUBLE_TEXT_MAX];

	if (!isfinite(d))
		return status_fail(ST_BAD_REQUEST, "%s is too large for a double", what);
	return buf_append_slice(out, double_json_text(d, room));
}

Status
json_put_number(Buf *out, Slice written)
{
	size_t at = out->len;

	KV_TRY(buf_append_slice(out, written));
	if (is_plainly_normal(written))
		return ST_OK;
	/* strtod() needs a zero byte after the number, which may have any length. */
	KV_TRY(buf_append(out, "", 1));
	out->len = at;
	return put_double(out, strtod((const char *) out->data + at, nullptr), "a number");
}

double
json_double(Slice number)
{
	char text[DOUBLE_TEXT_MAX] = {};

	memcpy(text, number.data, (size_t) min_u64(number.len, sizeof text - 1));
	return strtod(text, nullptr);
}

int
json_number_cmp(Slice a, Slice b)
{
	bool is_negative = a.data[0] == '-';
	int order;

	if (json_kind(a) != JSON_INTEGER || json_kind(b) != JSON_INTEGER) {
		double x = json_double(a), y = json_double(b);

		return (x > y) - (x < y);
	}
	if (is_negative != (b.data[0] == '-'))
		return is_negative ? -1 : 1;
	order = a.len != b.len ? (a.len > b.len) - (a.len < b.len) : slice_cmp(a, b);
	return is_negative ? -order : order;
}

Status
json_calculate(Slice a, bool multiplies, Slice b, Buf *out)
{
	char room[INTEGER_TEXT_MAX];
	int64_t x, y, result;

	if (json_kind(a) != JSON_INTEGER || json_kind(b) != JSON_INTEGER)
		return put_double(out, multiplies ? json_double(a) * json_double(b) : json_double(a) + json_double(b),
						  "the result");
	if (!integer_parse(a, &x) || !integer_parse(b, &y) ||
		(multiplies ? ckd_mul(&result, x, y) : ckd_add(&result, x, y)))
		return status_fail(ST_BAD_REQUEST,
						   "numeric overflow: integers are calculated in 64 bits with a sign");
	return buf_append(out, room, integer_format(result, room));
}
