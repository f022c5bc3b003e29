/*
 * http_body.h - the body of a request that comes in chunks (RFC 9112 7.1). Pure.
 *
 * HTTP handlers want a body as one piece, but a chunked one has sizes between its parts, and arrives bit by bit. The
 * decoder joins the parts within the input buffer, so it needs no second one. It continues where it stopped.
 */
#ifndef BACKEND_HTTP_BODY_H
#define BACKEND_HTTP_BODY_H

#include <stdbool.h>

#include "common/bytes.h"
#include "common/status.h"

/* The progress of decoding one chunked body. Initialize it to zero. */
typedef struct HttpChunks {
	/* The number of input bytes that have been decoded, including the framing. */
	size_t at;
	/* The number of body bytes that have been collected at the front of the buffer. */
	size_t len;
	/* The number of bytes decoded since the final, empty chunk began, or 0 if that chunk has not arrived. */
	size_t trailer;
} HttpChunks;

/*
 * Decode the n bytes that have arrived after the request's header fields. They are rearranged in place, so pass the
 * same bytes again when more have arrived. If *whole is set, the body is p[0 .. s->len), and it took s->at bytes of
 * input. Returns BAD_REQUEST if the framing is malformed, and VALUE_TOO_LARGE if the body has more than `max` bytes.
 */
KV_CHECK Status http_chunks(HttpChunks *s, uint8_t *p, size_t n, size_t max, bool *whole);
/* Remove the decoded framing of an incomplete body from p[0 .. n), to save memory. Returns the new n. */
size_t http_chunks_compact(HttpChunks *s, uint8_t *p, size_t n);
/*
 * Parse the line in front of a chunk. *size is the chunk's size. *end is the length of the line, or 0 if the line is
 * incomplete. Returns BAD_REQUEST if it is malformed.
 */
KV_CHECK Status http_chunk_line(Slice in, size_t *size, size_t *end);

#endif
