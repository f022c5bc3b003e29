/*
 * resp_length.c - the length of an answer in RESP2 or RESP3, without looking at what it says.
 */
#include "resp_length.h"

#include "common/integer.h"

/* What follows the line of a type. */
typedef enum Follows { NO_TYPE, NOTHING, BYTES, ELEMENTS, PAIRS, PAIRS_AND_ONE } Follows;

static Follows
follows(uint8_t type)
{
	switch (type) {
	case '+':
	case '-':
	case ':':
	case ',':
	case '#':
	case '(':
	case '_':
		return NOTHING;
	case '$':
	case '=':
	case '!':
		return BYTES;
	case '*':
	case '~':
	case '>':
		return ELEMENTS;
	case '%':
		return PAIRS;
	case '|': /* attributes of the answer behind them */
		return PAIRS_AND_ONE;
	default:
		return NO_TYPE;
	}
}

bool
resp_answer_length(Slice in, size_t *len)
{
	uint64_t missing = 1; /* answers */
	size_t at = 0;

	*len = 0;
	for (; missing > 0; missing--) {
		const uint8_t *end = at < in.len ? memchr(in.data + at, '\n', in.len - at) : NULL;
		Follows f = at < in.len ? follows(in.data[at]) : NOTHING;
		size_t line = end != NULL ? (size_t) (end - in.data) - at : 0;
		int64_t n = 0;

		if (f == NO_TYPE)
			return false;
		if (end == NULL)
			return true;
		if (f != NOTHING &&
			(line < 2 || !integer_parse(slice_of(in.data + at + 1, line - 2), &n) || n < -1 || n > INT32_MAX))
			return false;
		at += line + 1;
		if (n <= 0 && f != BYTES && f != PAIRS_AND_ONE)
			continue;
		if (f == BYTES)
			at += n >= 0 ? (size_t) n + 2 : 0;
		else
			missing += (uint64_t) n * (f == ELEMENTS ? 1 : 2) + (f == PAIRS_AND_ONE);
	}
	*len = at <= in.len ? at : 0;
	return true;
}

bool
resp_take_number(Slice *in, int64_t *n)
{
	const uint8_t *end = in->len > 0 ? memchr(in->data, '\n', in->len) : NULL;
	size_t line = end != NULL ? (size_t) (end - in->data) : 0;

	if (line < 2 || !integer_parse(slice_of(in->data + 1, line - 2), n))
		return false;
	*in = slice_of(in->data + line + 1, in->len - line - 1);
	return true;
}
