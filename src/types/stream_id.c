/*
 * stream_id.c - the ids of a stream's entries, and their fields and values. Pure.
 *
 * As in Redis, an id is a time in milliseconds and a sequence number, written as "1700000000000-3". It is stored
 * big-endian, so that its bytes sort as the ids do. An entry's fields and values are one string, the *pairs*. Stored
 * bytes may be damaged, so that string is checked as a whole before it is read.
 */
#include <ctype.h>

#include "common/integer.h"
#include "types/stream.h"

/* The longest text of an id, as in Redis, which allows leading zeros and spaces. */
#define ID_TEXT_MAX 127

bool
stream_id_next(StreamId *id)
{
	if (stream_id_cmp(*id, STREAM_ID_MAX) == 0)
		return false;
	*id = id->seq == UINT64_MAX ? (StreamId){ id->ms + 1, 0 } : (StreamId){ id->ms, id->seq + 1 };
	return true;
}

bool
stream_id_previous(StreamId *id)
{
	if (stream_id_is_zero(*id))
		return false;
	*id = id->seq == 0 ? (StreamId){ id->ms - 1, UINT64_MAX } : (StreamId){ id->ms, id->seq - 1 };
	return true;
}

Slice
stream_id_bytes(StreamId id, uint8_t room[STREAM_ID_SIZE])
{
	(void) part_number(id.ms, room);
	(void) part_number(id.seq, room + PART_NUMBER_SIZE);
	return slice_of(room, STREAM_ID_SIZE);
}

StreamId
stream_id_of(const uint8_t bytes[STREAM_ID_SIZE])
{
	return (StreamId){ part_number_of(bytes), part_number_of(bytes + PART_NUMBER_SIZE) };
}

static bool
parse_half(Slice text, uint64_t *n)
{
	size_t at = 0;

	while (at < text.len && isspace(text.data[at]))
		at++;
	at += at < text.len && text.data[at] == '+';
	return at < text.len && integer_parse_u64(slice_of(text.data + at, text.len - at), n);
}

bool
stream_id_parse(Slice text, uint64_t missing_seq, StreamId *id)
{
	size_t dash = 0;

	while (dash < text.len && text.data[dash] != '-')
		dash++;
	id->seq = missing_seq;
	return text.len <= ID_TEXT_MAX && parse_half(slice_of(text.data, dash), &id->ms) &&
		   (dash == text.len || parse_half(slice_of(text.data + dash + 1, text.len - dash - 1), &id->seq));
}

/* ---- fields and values */

Status
stream_pairs_encode(const Slice *strings, size_t pairs, Buf *out)
{
	KV_TRY(item_put_varint(out, pairs));
	for (size_t i = 0; i < 2 * pairs; i++)
		KV_TRY(item_put_string(out, strings[i]));
	return ST_OK;
}

uint64_t
stream_pairs_open(Slice pairs, Reader *strings)
{
	Reader r = reader_of(pairs.data, pairs.len);
	uint64_t n = read_varint(&r);

	*strings = r;
	if (n > pairs.len)
		return 0;
	for (uint64_t i = 0; i < 2 * n; i++)
		(void) item_take_string(&r);
	return reader_ok(&r) && reader_left(&r) == 0 ? n : 0;
}
