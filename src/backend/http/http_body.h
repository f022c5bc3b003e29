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

/* How far it is. All zero: nothing has come. */
typedef struct HttpChunks {
	size_t at;      /* so many bytes have been looked at */
	size_t len;     /* so many bytes of the body stand at the front */
	size_t trailer; /* bytes since the last chunk began; 0: it has not */
} HttpChunks;

/*
 * The bytes behind the head, `n` so far; what was looked at is changed in place, and stays so for the next call.
 * *whole: all has come, p[0 .. s->len) is the body and s->at bytes are used up. BAD_REQUEST; VALUE_TOO_LARGE: it has
 * more than `max` bytes.
 */
KV_CHECK Status http_chunks(HttpChunks *s, uint8_t *p, size_t n, size_t max, bool *whole);
/* While the body is not whole: remove the framing that was looked at from p[0 .. n). Returns the new n. */
size_t http_chunks_compact(HttpChunks *s, uint8_t *p, size_t n);
/* The line in front of a chunk: its size, and where the line ends; *end 0: not all of it has come. BAD_REQUEST. */
KV_CHECK Status http_chunk_line(Slice in, size_t *size, size_t *end);

#endif
