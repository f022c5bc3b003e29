/*
 * resp_parse.h - requests of the Redis protocol: an array of bulk strings, or a line of words. Pure.
 *
 * A request may arrive in any pieces, so the parser keeps its position between calls. Lengths come from the client, so
 * no memory is reserved for what they announce, and a request that is too large is discarded as it arrives.
 *
 * Arguments point into the input. They are copied only from a line of words, or if the caller needs more than one byte
 * of `room` before each, where it writes the prefix of an internal key.
 */
#ifndef BACKEND_RESP_PARSE_H
#define BACKEND_RESP_PARSE_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bytes.h"
#include "common/status.h"

/* The longest inline request, or line with a length, in bytes. */
#define RESP_LINE_MAX 65536
/* The longest argument. A longer one is an error that closes the connection. */
#define RESP_BULK_MAX (INT64_C(512) << 20)
/* The most arguments of a request. More are an error that closes the connection. */
#define RESP_ARGS_MAX INT64_C(0x7fffffff)

#define RESP_TOO_LONG "string exceeds maximum allowed size (proto-max-bulk-len)"

typedef enum RespFound {
	/* The request is incomplete, and more input is needed. */
	RESP_MORE,
	/* One whole request was parsed. */
	RESP_REQUEST,
	/* The request was empty, and gets no answer. */
	RESP_NOTHING,
	/* A whole request was too large, and has been discarded. status_detail() says why. */
	RESP_REFUSED,
	/* The input is malformed, so the beginning of the next request is unknown. status_detail() says why. */
	RESP_BROKEN
} RespFound;

/*
 * The state of parsing a connection's requests. It begins as zeros, except for the limits. The owner frees `args` and
 * `copies`.
 */
typedef struct RespParser {
	/* The longest argument that is accepted, in bytes. */
	size_t max_value;
	/* The longest request that is accepted, in bytes. */
	size_t max_request;
	/* How many bytes before each argument the caller may overwrite. More than 1 costs a copy of the arguments. */
	size_t room;
	/* The next fields describe the request that is arriving. `at` is the number of its bytes that have been parsed. */
	size_t at;
	/* The address of the input at the last call, which reveals that the buffer has moved. */
	uintptr_t start;
	/* The number of arguments that are not complete yet, or 0 before the request's first line has come. */
	int64_t missing;
	/* The bytes of the present argument including its CR LF, or 0 while its length is awaited. */
	int64_t bulk;
	/* Why the request is being discarded, or OK. */
	Status refused;
	ARRAY_OF(Slice) args;
	/* Copies of the arguments, for an inline request or if `room` is more than 1. */
	Buf copies;
	/* An inline request has come, so the client is no library. */
	bool has_had_inline;
} RespParser;

/*
 * Continues to parse one request. `in` begins at the first byte that has not been consumed, and *used is set to the
 * number of bytes that are consumed now. A request's arguments point into those bytes, or into copies.
 */
RespFound resp_parse(RespParser *p, Slice in, size_t *used);

/*
 * Returns the arguments after resp_parse() has found RESP_REQUEST. There is at least one, and they are valid until its
 * next call.
 */
static inline Slice *
resp_args(const RespParser *p, int *n)
{
	*n = (int) (ARRAY_COUNT(p->args));
	return p->args.items;
}

/* Forget the request that is coming, because the input is read again from an earlier one. */
static inline void
resp_parse_restart(RespParser *p)
{
	p->at = 0;
	p->missing = p->bulk = 0;
	p->refused = ST_OK;
}

/* Returns true if a part of a request has been parsed, and its rest is still to come. */
static inline bool
resp_coming(const RespParser *p)
{
	return p->at > 0 || p->missing > 0;
}

/* Returns true if the request that is arriving was refused, and is being discarded. */
static inline bool
resp_refusing(const RespParser *p)
{
	return p->refused != ST_OK;
}

#endif
