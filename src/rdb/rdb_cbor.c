/*
 * rdb_cbor.c - turns the CBOR (RFC 8949) in which Redis 8.8 stores a JSON document into JSON text. Pure.
 *
 * It reads only what Redis writes: the kinds of values that JSON has, with definite lengths. An array whose numbers
 * all have one type is a *typed array* (RFC 8746), which is a tag and the numbers' bytes in little-endian order.
 *
 * The text may still have a name twice, or a level too many. So it has to pass json_normalize().
 */
#include <float.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/double_text.h"
#include "common/escape.h"
#include "rdb_internal.h"

/* Printing a double takes about as long as reading so many bytes. */
#define DOUBLE_STEPS 500

/* The upper three bits of a value's first byte. */
typedef enum Major { UNSIGNED, NEGATIVE, BYTES, TEXT, ARRAY, MAP, TAG, SIMPLE } Major;

/* Its lower five bits. Below ONE_BYTE they are the argument. From there on, 1, 2, 4 or 8 bytes follow. */
enum { IS_FALSE = 20, IS_TRUE, IS_NULL, ONE_BYTE = 24, TWO_BYTES, FOUR_BYTES, EIGHT_BYTES };

typedef struct CborHead {
	Major major;
	uint8_t minor;
	uint64_t argument;
} CborHead;

typedef enum Coding { AS_UNSIGNED, AS_SIGNED, AS_FLOAT, AS_BFLOAT } Coding;

static const struct TypedArray {
	uint64_t tag;
	Coding coding;
	size_t width;
} typed_arrays[] = {
	{ 64, AS_UNSIGNED, 1 }, { 69, AS_UNSIGNED, 2 }, { 70, AS_UNSIGNED, 4 }, { 71, AS_UNSIGNED, 8 },
	{ 72, AS_SIGNED, 1 },   { 77, AS_SIGNED, 2 },   { 78, AS_SIGNED, 4 },   { 79, AS_SIGNED, 8 },
	{ 84, AS_FLOAT, 2 },    { 85, AS_FLOAT, 4 },    { 86, AS_FLOAT, 8 },    { 65536, AS_BFLOAT, 2 },
};

typedef struct Cbor {
	Reader in;
	Buf *out;
	size_t text_max;
	JsonBudget *budget;
} Cbor;

static Status
damaged(void)
{
	return rdb_damaged("the CBOR of a JSON document");
}

/* ---- numbers */

static double
double_of(uint64_t bits, size_t width)
{
	const uint32_t narrow = (uint32_t) bits, exponent = narrow >> 10 & 31, fraction = narrow & 1023;
	double d;
	float f;

	if (width == sizeof d) {
		memcpy(&d, &bits, sizeof d);
		return d;
	}
	if (width == sizeof f) {
		memcpy(&f, &narrow, sizeof f);
		return f;
	}
	/* These two bytes have a sign, five bits of exponent and ten of fraction. The least step is 2^-24. */
	d = exponent == 0    ? fraction
		: exponent == 31 ? INFINITY
						 : (double) ((uint64_t) (1024 + fraction) << (exponent - 1));
	return (narrow >> 15 != 0 ? -d : d) * 0x1p-24;
}

/*
 * Redis keeps the 0.3 of a typed array as the nearest float, and prints the fewest digits that give this float. So
 * is_float asks for those, and not for the 0.30000001192092896 that it is exactly.
 */
static Status
put_double(Cbor *c, double d, bool is_float)
{
	char text[DOUBLE_TEXT_MAX];

	if (!isfinite(d))
		return damaged();
	KV_TRY(json_spend(c->budget, DOUBLE_STEPS));
	for (int digits = FLT_DIG; is_float && digits <= FLT_DECIMAL_DIG; digits++) {
		(void) snprintf(text, sizeof text, "%.*e", digits - 1, d);
		if (strtof(text, nullptr) == (float) d)
			break;
	}
	return buf_append_slice(c->out, double_json_text(is_float ? strtod(text, nullptr) : d, text));
}

static Status
put_element(Cbor *c, const struct TypedArray *type, Slice bytes)
{
	const int64_t n = rdb_signed(bytes);
	const uint64_t bits = (uint64_t) n & UINT64_MAX >> (64 - 8 * type->width);

	if (type->coding == AS_FLOAT)
		return put_double(c, double_of(bits, type->width), type->width < sizeof(double));
	if (type->coding == AS_BFLOAT)
		return put_double(c, double_of(bits << 16, sizeof(float)), true);
	return type->coding == AS_SIGNED ? buf_printf(c->out, "%" PRId64, n)
									 : buf_printf(c->out, "%" PRIu64, bits);
}

/* ---- values */

static Status
take_head(Cbor *c, CborHead *h)
{
	const uint8_t first = read_u8(&c->in);

	*h = (CborHead){ .major = first >> 5, .minor = first & 31 };
	if (h->minor > EIGHT_BYTES)
		return damaged();
	if (h->minor < ONE_BYTE)
		h->argument = h->minor;
	else
		for (int left = 1 << (h->minor - ONE_BYTE); left > 0; left--)
			h->argument = h->argument << 8 | read_u8(&c->in);
	return reader_ok(&c->in) ? ST_OK : damaged();
}

static Status
take_bytes(Cbor *c, const CborHead *h, Major wanted, Slice *out)
{
	if (h->major != wanted || h->argument > reader_left(&c->in))
		return damaged();
	*out = read_bytes(&c->in, (size_t) h->argument);
	return ST_OK;
}

static Status
put_text(Cbor *c, const CborHead *h)
{
	Slice text = {};

	KV_TRY(take_bytes(c, h, TEXT, &text));
	return utf8_valid(text) ? json_put_string(c->out, text) : damaged();
}

/* Comes before each child of an array or an object. */
static Status
begin_child(Cbor *c, bool is_first)
{
	if (c->out->len > c->text_max)
		return status_fail(ST_VALUE_TOO_LARGE, "the JSON document has more than %zu bytes", c->text_max);
	return json_append(c->budget, c->out, slice_str(is_first ? "" : ","));
}

static Status
put_typed_array(Cbor *c, uint64_t tag)
{
	const struct TypedArray *type = typed_arrays, *end = type + sizeof typed_arrays / sizeof *type;
	Slice bytes = {};
	CborHead h;

	while (type < end && type->tag != tag)
		type++;
	if (type == end)
		return status_fail(ST_BAD_VERSION, "CBOR has the unknown tag %" PRIu64, tag);
	KV_TRY(take_head(c, &h));
	KV_TRY(take_bytes(c, &h, BYTES, &bytes));
	if (bytes.len % type->width != 0)
		return damaged();
	KV_TRY(buf_append(c->out, "[", 1));
	for (size_t at = 0; at < bytes.len; at += type->width) {
		KV_TRY(begin_child(c, at == 0));
		KV_TRY(put_element(c, type, slice_of(bytes.data + at, type->width)));
	}
	return buf_append(c->out, "]", 1);
}

static Status put_value(Cbor *c, int depth);

static Status
put_children(Cbor *c, const CborHead *h, int depth)
{
	if (depth > JSON_DEPTH_MAX)
		return status_fail(ST_BAD_REQUEST, "the JSON document has more than %d levels", JSON_DEPTH_MAX);
	KV_TRY(buf_append(c->out, h->major == MAP ? "{" : "[", 1));
	for (uint64_t i = 0; i < h->argument; i++) {
		CborHead name;

		KV_TRY(begin_child(c, i == 0));
		if (h->major == MAP) {
			KV_TRY(take_head(c, &name));
			KV_TRY(put_text(c, &name));
			KV_TRY(buf_append(c->out, ":", 1));
		}
		KV_TRY(put_value(c, depth));
	}
	return buf_append(c->out, h->major == MAP ? "}" : "]", 1);
}

/* A single double is written in the fewest bytes that keep it exact. */
static Status
put_simple(Cbor *c, const CborHead *h)
{
	static const char *const words[] = { "false", "true", "null" };

	if (h->minor >= TWO_BYTES)
		return put_double(c, double_of(h->argument, (size_t) 1 << (h->minor - ONE_BYTE)), false);
	if (h->minor < IS_FALSE || h->minor > IS_NULL)
		return damaged();
	return buf_append_slice(c->out, slice_str(words[h->minor - IS_FALSE]));
}

/* `depth` is the number of arrays and objects around the value. */
static Status
put_value(Cbor *c, int depth)
{
	CborHead h;

	KV_TRY(take_head(c, &h));
	switch (h.major) {
	case UNSIGNED:
		return buf_printf(c->out, "%" PRIu64, h.argument);
	case NEGATIVE:
		return h.argument <= INT64_MAX ? buf_printf(c->out, "-%" PRIu64, h.argument + 1) : damaged();
	case ARRAY:
	case MAP:
		return put_children(c, &h, depth + 1);
	case TAG:
		return put_typed_array(c, h.argument);
	case SIMPLE:
		return put_simple(c, &h);
	default:
		return put_text(c, &h);
	}
}

Status
cbor_to_json(Slice cbor, size_t text_max, JsonBudget *budget, Buf *out)
{
	Cbor c = { .in = reader_of(cbor.data, cbor.len), .out = out, .text_max = text_max, .budget = budget };

	buf_clear(out);
	KV_TRY(put_value(&c, 0));
	return reader_left(&c.in) == 0 ? ST_OK : damaged();
}
