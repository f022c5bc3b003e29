/*
 * json.c - a reader of JSON for the server and kvctl. It builds no tree.
 *
 * The caller takes the values that it expects off the front of the text, so no tree is allocated (common/json.h). The
 * text may come from any client, so its nesting is bounded. Whole numbers are read without floating point, which would
 * round 64-bit values.
 */
#include <inttypes.h>
#include <stdckdint.h>

#include "common/escape.h"
#include "common/integer.h"
#include "common/json.h"

#define DEPTH_MAX 200

/* ---- what comes next */

char
json_peek(Json *j)
{
	while (j->p < j->end && (*j->p == ' ' || *j->p == '\t' || *j->p == '\r' || *j->p == '\n'))
		j->p++;
	return j->p < j->end ? *j->p : '\0';
}

bool
json_take(Json *j, char c)
{
	if (json_peek(j) != c || j->p >= j->end)
		return false;
	j->p++;
	return true;
}

bool
json_take_word(Json *j, const char *word)
{
	size_t len = strlen(word);

	(void) json_peek(j);
	if ((size_t) (j->end - j->p) < len || memcmp(j->p, word, len) != 0)
		return false;
	j->p += len;
	return true;
}

/* Returns how many of the next characters an error message quotes: at most 12, up to the end of the line. */
static int
shown(const Json *j)
{
	int n = 0;

	while (n < 12 && j->p + n < j->end && (uint8_t) j->p[n] >= 0x20)
		n++;
	return n;
}

Status
json_want(Json *j, char c)
{
	if (json_take(j, c))
		return ST_OK;
	if (j->p >= j->end)
		return status_fail(ST_USAGE, "the text ends where %c is expected", c);
	return status_fail(ST_USAGE, "expected %c at \"%.*s\"", c, shown(j), j->p);
}

Status
json_end(Json *j)
{
	return json_peek(j) == '\0' && j->p >= j->end
			   ? ST_OK
			   : status_fail(ST_USAGE, "there is text after the end: \"%.*s\"", shown(j), j->p);
}

Status
json_more(Json *j, char open, bool *begun, bool *found)
{
	char close = open == '{' ? '}' : ']';

	*found = true;
	if (*begun && json_take(j, ','))
		return ST_OK;
	if (!*begun) {
		KV_TRY(json_want(j, open));
		*begun = true;
		*found = !json_take(j, close);
		return ST_OK;
	}
	*found = false;
	return json_want(j, close);
}

Status
json_member(Json *j, bool *begun, Buf *memory, Slice *name, bool *found)
{
	KV_TRY(json_more(j, '{', begun, found));
	if (!*found)
		return ST_OK;
	KV_TRY(json_string(j, memory, name));
	return json_want(j, ':');
}

/* ---- strings */

static bool
hex4(const char *p, uint32_t *out)
{
	*out = 0;
	for (int i = 0; i < 4; i++) {
		int digit = hex_digit(p[i]);

		if (digit < 0)
			return false;
		*out = *out << 4 | (uint32_t) digit;
	}
	return true;
}

/* If the escape of a low surrogate comes next, consumes it and returns true. */
static bool
take_low_half(Json *j, uint32_t *low)
{
	if (j->end - j->p < 6 || j->p[0] != '\\' || j->p[1] != 'u' || !hex4(j->p + 2, low) || *low < 0xdc00 ||
		*low > 0xdfff)
		return false;
	j->p += 6;
	return true;
}

/* Decodes a \u escape, and appends the character as UTF-8. j->p is after the u. */
static Status
unicode_escape(Json *j, Buf *out)
{
	uint32_t c, low;
	char utf8[4];

	if (j->end - j->p < 4 || !hex4(j->p, &c))
		return status_fail(ST_USAGE, "\\u must be followed by four hexadecimal digits");
	j->p += 4;
	if (c >= 0xd800 && c <= 0xdbff && take_low_half(j, &low))
		c = 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00);
	if (c >= 0xd800 && c <= 0xdfff)
		return status_fail(ST_USAGE, "\\u%04" PRIx32 " is half of a surrogate pair, not a character", c);
	return buf_append(out, utf8, utf8_encode(c, utf8));
}

/* Decodes one escape of a string, and appends the character. j->p is after the backslash. */
static Status
one_escape(Json *j, Buf *out)
{
	static const char names[] = "\"\\/bfnrt";
	static const char bytes[] = "\"\\/\b\f\n\r\t";
	const char *at;

	if (j->p >= j->end)
		return status_fail(ST_USAGE, "the closing \" is missing");
	if (*j->p == 'u') {
		j->p++;
		return unicode_escape(j, out);
	}
	at = *j->p != '\0' ? strchr(names, *j->p) : NULL;
	if (at == NULL)
		return status_fail(ST_USAGE, "\\%c is not an escape of JSON", *j->p);
	j->p++;
	return buf_append(out, bytes + (at - names), 1);
}

Status
json_string(Json *j, Buf *memory, Slice *out)
{
	const char *start;

	KV_TRY(json_want(j, '"'));
	start = j->p;
	buf_clear(memory);
	for (;;) {
		const char *from = j->p;

		while (j->p < j->end && *j->p != '"' && *j->p != '\\' && (uint8_t) *j->p >= 0x20)
			j->p++;
		if (j->p >= j->end)
			return status_fail(ST_USAGE, "the closing \" is missing");
		if ((uint8_t) *j->p < 0x20)
			return status_fail(ST_USAGE, "a string contains a control character; write it as \\u00%02x",
							   (unsigned) (uint8_t) *j->p);
		if (*j->p == '"' && from == start) {
			*out = slice_of(start, (size_t) (j->p - start));
		} else {
			KV_TRY(buf_append(memory, from, (size_t) (j->p - from)));
			*out = slice_buf(memory);
		}
		if (*j->p++ == '"')
			break;
		KV_TRY(one_escape(j, memory));
	}
	return utf8_valid(*out) ? ST_OK
							: status_fail(ST_USAGE, "a string is not UTF-8; write its bytes as base64");
}

Status
json_base64(Json *j, Buf *memory, Slice *out)
{
	Buf text = { 0 };
	Status st = json_string(j, &text, out);

	buf_clear(memory);
	if (st == ST_OK)
		st = base64_decode(memory, (const char *) out->data, out->len);
	buf_free(&text);
	*out = slice_buf(memory);
	return st;
}

/* ---- numbers */

static size_t
digits(Json *j)
{
	const char *from = j->p;

	while (j->p < j->end && *j->p >= '0' && *j->p <= '9')
		j->p++;
	return (size_t) (j->p - from);
}

Status
json_u64(Json *j, uint64_t *out)
{
	const char *from;

	(void) json_peek(j);
	from = j->p;
	if (integer_parse_u64(slice_of(from, digits(j)), out))
		return ST_OK;
	j->p = from;
	return status_fail(ST_USAGE, "\"%.*s\" is not a number from 0 to %" PRIu64, shown(j), from, UINT64_MAX);
}

/*
 * Reads the exponent of a number, or gives 0 if there is none. Its size is limited to INT32_MAX. Returns false if it is
 * malformed.
 */
static bool
take_exponent(Json *j, int64_t *out)
{
	const char *from;
	uint64_t n;
	bool negative;

	*out = 0;
	if (j->p == j->end || (*j->p != 'e' && *j->p != 'E'))
		return true;
	j->p++;
	negative = j->p < j->end && *j->p == '-';
	j->p += j->p < j->end && (*j->p == '+' || *j->p == '-');
	from = j->p;
	if (!integer_parse_u64(slice_of(from, digits(j)), &n))
		return false;
	n = n < INT32_MAX ? n : INT32_MAX;
	*out = negative ? -(int64_t) n : (int64_t) n;
	return true;
}

/*
 * Reads an unsigned number exactly, without floating point. Returns false if it is malformed, not whole, or too large.
 */
static bool
take_whole(Json *j, uint64_t *out)
{
	const char *p = j->p, *end;
	/* `places` is the number of digits before the decimal point. */
	int64_t exponent, places = (int64_t) digits(j);

	if (places == 0)
		return false;
	if (j->p < j->end && *j->p == '.') {
		j->p++;
		if (digits(j) == 0)
			return false;
	}
	end = j->p;
	if (!take_exponent(j, &exponent))
		return false;
	*out = 0;
	for (places += exponent; p < end || (places > 0 && *out != 0); places--) {
		uint64_t digit;

		p += p < end && *p == '.';
		digit = p < end ? (uint64_t) (*p++ - '0') : 0;
		if (places <= 0 ? digit != 0 : ckd_mul(out, *out, 10) || ckd_add(out, *out, digit))
			return false;
	}
	return true;
}

Status
json_whole(Json *j, bool *negative, uint64_t *out)
{
	bool quoted = json_peek(j) == '"';
	const char *from = j->p;

	j->p += quoted;
	*negative = j->p < j->end && *j->p == '-';
	j->p += *negative;
	if (take_whole(j, out) && (!quoted || (j->p < j->end && *j->p++ == '"')))
		return ST_OK;
	j->p = from;
	return status_fail(ST_USAGE, "expected a whole number of at most 64 bits at '%.*s'", shown(j), from);
}

bool
json_take_number(Json *j, Slice *out)
{
	const char *from = j->p;
	bool good;

	j->p += j->p < j->end && *j->p == '-';
	if (j->p < j->end && *j->p == '0') {
		j->p++;
		good = true;
	} else {
		good = digits(j) > 0;
	}
	if (good && j->p < j->end && *j->p == '.') {
		j->p++;
		good = digits(j) > 0;
	}
	if (good && j->p < j->end && (*j->p == 'e' || *j->p == 'E')) {
		j->p++;
		j->p += j->p < j->end && (*j->p == '+' || *j->p == '-');
		good = digits(j) > 0;
	}
	if (!good)
		j->p = from;
	*out = slice_of(from, (size_t) (j->p - from));
	return good;
}

/* Checks the syntax of a number, and appends it exactly as it is written. */
static Status
copy_number(Json *j, Buf *out)
{
	const char *from = j->p;
	Slice number;

	if (json_take_number(j, &number) && (j->p == j->end || strchr(",]} \t\r\n", *j->p) != NULL))
		return buf_append_slice(out, number);
	j->p = from;
	return status_fail(ST_USAGE, "\"%.*s\" is not a JSON number; put it in quotes to store it as text",
					   shown(j), from);
}

/* ---- any value */

static Status
copy_string(Json *j, Buf *memory, Buf *out)
{
	const char *from;
	Slice ignored;

	(void) json_peek(j);
	from = j->p;
	KV_TRY(json_string(j, memory, &ignored));
	return buf_append(out, from, (size_t) (j->p - from));
}

Status
json_copy_word(Json *j, Buf *out)
{
	static const char *const words[] = { "true", "false", "null" };

	for (int i = 0; i < 3; i++)
		if (json_take_word(j, words[i]))
			return buf_append(out, words[i], strlen(words[i]));
	return status_fail(ST_USAGE, "expected a JSON value at \"%.*s\"", shown(j), j->p);
}

/*
 * Copies the punctuation, and in an object the name, up to the next value of an array or object. It clears *found if
 * the closing bracket comes instead.
 */
static Status
copy_to_next(Json *j, char open, Buf *memory, Buf *out, bool *begun, bool *found)
{
	char close = open == '{' ? '}' : ']';
	bool first = !*begun;

	if (first)
		KV_TRY(buf_append(out, &open, 1));
	KV_TRY(json_more(j, open, begun, found));
	if (!*found)
		return buf_append(out, &close, 1);
	if (!first)
		KV_TRY(buf_append(out, ",", 1));
	if (open == '[')
		return ST_OK;
	KV_TRY(copy_string(j, memory, out));
	KV_TRY(json_want(j, ':'));
	return buf_append(out, ":", 1);
}

Status
json_copy(Json *j, Buf *memory, Buf *out)
{
	char open[DEPTH_MAX]; /* The opening brackets of the arrays and objects around the current position. */
	int depth = 0;
	bool begun = false, found;

	for (;;) {
		char c = json_peek(j);

		if (c == '{' || c == '[') {
			if (depth == DEPTH_MAX)
				return status_fail(ST_USAGE, "values are nested more than %d deep", DEPTH_MAX);
			open[depth++] = c;
			begun = false;
		} else if (c == '"') {
			KV_TRY(copy_string(j, memory, out));
		} else if (c == '-' || (c >= '0' && c <= '9')) {
			KV_TRY(copy_number(j, out));
		} else {
			KV_TRY(json_copy_word(j, out));
		}
		do {
			if (depth == 0)
				return ST_OK;
			KV_TRY(copy_to_next(j, open[depth - 1], memory, out, &begun, &found));
			depth -= !found; /* `begun` stays true, which is right for the enclosing array or object, too. */
		} while (!found);
	}
}

Status
json_text(Json *j, Buf *memory, Slice *out)
{
	Buf strings = { 0 };
	Status st;

	if (json_peek(j) == '"')
		return json_string(j, memory, out);
	if (json_take_word(j, "null"))
		return status_fail(ST_USAGE, "null is no value");
	buf_clear(memory);
	st = json_copy(j, &strings, memory);
	buf_free(&strings);
	*out = slice_buf(memory);
	return st;
}

/* ---- writing */

Status
json_put_bytes(Buf *out, const char *name, Slice bytes)
{
	if (utf8_valid(bytes)) {
		KV_TRY(buf_printf(out, "\"%s\":", name));
		return escape_json(out, bytes);
	}
	KV_TRY(buf_printf(out, "\"%s64\":\"", name));
	KV_TRY(base64_encode(out, bytes));
	return buf_append(out, "\"", 1);
}
