/*
 * http_body.c - decodes the body of an HTTP/1.1 request that has the chunked transfer coding.
 *
 * Handlers want the body as one piece, without the sizes between its chunks. So the chunks are moved together within
 * the input buffer, which needs no second buffer (http_body.h).
 *
 * The parser is strict, to prevent request smuggling. If a proxy and this server disagreed on the end of a line or on a
 * chunk's size, one of them would take a part of the body for a new request.
 */
#include <string.h>

#include "common/escape.h"
#include "http_body.h"
#include "http_head.h"

#define CHUNK_LINE_MAX 256
#define CHUNK_DIGITS 8
/* The most bytes that the final chunk and the trailer fields after it may have. */
#define TRAILER_MAX 16384

Status
http_chunk_line(Slice in, size_t *size, size_t *end)
{
	size_t digits = 0;

	*size = *end = 0;
	while (digits < in.len && digits <= CHUNK_DIGITS && hex_digit((char) in.data[digits]) >= 0)
		*size = *size * 16 + (size_t) hex_digit((char) in.data[digits++]);
	if (digits > CHUNK_DIGITS || (digits == 0 && in.len > 0) ||
		(digits < in.len && in.data[digits] != '\r' && in.data[digits] != ';'))
		return status_fail(ST_BAD_REQUEST, "a chunk does not begin with its size");
	for (size_t i = digits; i < in.len; i++) {
		if (i >= CHUNK_LINE_MAX)
			return status_fail(ST_BAD_REQUEST, "the line before a chunk is too long");
		if (in.data[i] == '\n' && in.data[i - 1] == '\r') {
			*end = i + 1;
			return ST_OK;
		}
		if (in.data[i] == '\n' || in.data[i - 1] == '\r' || (in.data[i] < ' ' && in.data[i] != '\r'))
			return status_fail(ST_BAD_REQUEST, "the line before a chunk does not end in CR LF");
	}
	return ST_OK;
}

/* Skips the header fields that may follow the last chunk, up to an empty line (RFC 9112 7.1.2). */
static Status
skip_trailer(HttpChunks *s, const uint8_t *p, size_t n, bool *whole)
{
	for (size_t i = s->at; i < n && !*whole; i++) {
		bool after_return = i > s->at && p[i - 1] == '\r';

		if (s->trailer + (i - s->at) >= TRAILER_MAX)
			return status_fail(ST_BAD_REQUEST, "the fields after the last chunk have more than %d bytes",
							   TRAILER_MAX);
		if ((p[i] == '\n') != after_return || (p[i] < ' ' && p[i] != '\r' && p[i] != '\n' && p[i] != '\t'))
			return status_fail(ST_BAD_REQUEST, "a line after the last chunk does not end in CR LF");
		if (p[i] != '\n')
			continue;
		*whole = i == s->at + 1;
		if (!*whole && !http_is_field(slice_of(p + s->at, i - s->at)))
			return status_fail(ST_BAD_REQUEST, "a line after the last chunk is not a header field");
		s->trailer += i + 1 - s->at;
		s->at = i + 1;
	}
	return ST_OK;
}

Status
http_chunks(HttpChunks *s, uint8_t *p, size_t n, size_t max, bool *whole)
{
	*whole = false;
	while (s->trailer == 0) {
		size_t size, line;

		KV_TRY(http_chunk_line(slice_of(p + s->at, n - s->at), &size, &line));
		if (line == 0)
			return ST_OK;
		if (size == 0) {
			s->trailer = line;
			s->at += line;
			break;
		}
		if (s->len > max || size > max - s->len)
			return status_fail(ST_VALUE_TOO_LARGE, "the body of this request may have at most %zu bytes",
							   max);
		if (n - s->at < line + size + 2)
			return ST_OK;
		if (memcmp(p + s->at + line + size, "\r\n", 2) != 0)
			return status_fail(ST_BAD_REQUEST, "a chunk is longer than its size");
		memmove(p + s->len, p + s->at + line, size);
		s->len += size;
		s->at += line + size + 2;
	}
	return skip_trailer(s, p, n, whole);
}

size_t
http_chunks_compact(HttpChunks *s, uint8_t *p, size_t n)
{
	size_t framing = s->at - s->len;

	if (framing > 0)
		memmove(p + s->len, p + s->at, n - s->at);
	s->at = s->len;
	return n - framing;
}
