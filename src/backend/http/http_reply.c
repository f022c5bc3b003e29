/*
 * http_reply.c - the head of an answer that another node has sent to a forwarded request. A backend.
 *
 * A node that forwards an HTTP request has to know where the answer ends, and whether it says to try another node. So
 * this file parses the status line and the header fields (the *head*). Some fields are meant only for nodes, and are
 * left out of what the client gets (http_reply.h).
 */
#include "http_reply.h"

#include "common/integer.h"

#define STATUS_LINE "HTTP/1.1 "
#define CODE_DIGITS 3

/* Take the next header line off `lines`, and split it. Returns false at the empty line or at the end. */
static bool
next_field(Slice *lines, Slice *name, Slice *value)
{
	Slice line;

	if (!http_next_element(lines, '\n', &line) || line.len < 2)
		return false;
	/* Drop the line's CR. */
	line.len--;
	if (!http_next_element(&line, ':', name))
		return false;
	if (!http_next_element(&line, '\n', value))
		*value = slice_str("");
	return true;
}

static bool
take_field(Slice name, Slice value, HttpReply *out)
{
	out->chunked |= http_same_word(name, "Transfer-Encoding");
	out->closes |= http_same_word(name, "Connection") && http_same_word(value, "close");
	if (http_same_word(name, "Content-Length"))
		return integer_parse_u64(value, &out->length);
	if (http_same_word(name, HTTP_VERSION_FIELD))
		return integer_parse_u64(value, &out->version);
	if (!http_same_word(name, HTTP_SHARD_FIELD))
		return true;
	out->elsewhere = true;
	return integer_parse_u64(value, &out->shard) && out->shard <= UINT16_MAX;
}

bool
http_reply_parse(Slice in, HttpReply *out)
{
	const size_t before = sizeof STATUS_LINE - 1;
	Slice lines, line, name, value;
	size_t searched = 0;
	uint64_t code;

	*out = (HttpReply){ 0 };
	if (http_head_end(in, &searched, &out->head) != ST_OK)
		return false;
	if (out->head == 0)
		return true;
	lines = slice_of(in.data, out->head);
	if (!http_next_element(&lines, '\n', &line) || !slice_has_prefix(line, slice_str(STATUS_LINE)) ||
		line.len < before + CODE_DIGITS ||
		!integer_parse_u64(slice_of(line.data + before, CODE_DIGITS), &code))
		return false;
	out->code = (int) code;
	out->fields = lines;
	while (next_field(&lines, &name, &value))
		if (!take_field(name, value, out))
			return false;
	return true;
}

Status
http_reply_fields(const HttpReply *reply, bool chunks, Buf *out)
{
	Slice lines = reply->fields, name, value;

	while (next_field(&lines, &name, &value))
		if (!http_same_word(name, "Date") && !http_same_word(name, "Connection") &&
			!http_same_word(name, HTTP_VERSION_FIELD) &&
			(chunks || !http_same_word(name, "Transfer-Encoding")))
			KV_TRY(buf_printf(out, "%.*s: %.*s\r\n", (int) name.len, (const char *) name.data,
							  (int) value.len, (const char *) value.data));
	return buf_append(out, "", 1);
}
