/*
 * resp_length.c - the length of an answer in RESP2 or RESP3.
 *
 * A node that forwards Redis requests gets the answers as one stream of bytes, and has to match each to its request.
 * The Redis protocol does not state an answer's total length, so the answer is parsed with all its nested elements.
 * The leading number is read where the answers of several shards are merged.
 */
#include "resp_length.h"

#include "common/integer.h"
#include "common/redis_wire.h"

bool
resp_answer_length(Slice in, size_t *len)
{
	Slice whole = { 0 };
	Status st = redis_take_whole(&in, &whole);

	*len = whole.len;
	return st != ST_PROTOCOL;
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
