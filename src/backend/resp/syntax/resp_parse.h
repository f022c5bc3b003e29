/*
 * resp_parse.h - requests of the Redis protocol: an array of bulk strings, or a line of words. Pure.
 *
 * A request may arrive in any pieces, so the parser keeps its place between calls. Lengths come from the client, so no
 * memory is reserved for what they announce, and a request that is too large is discarded as it arrives.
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

#define RESP_LINE_MAX 65536                /* bytes of a line of words, or of a length */
#define RESP_BULK_MAX (INT64_C(512) << 20) /* a longer argument is an error that ends the connection */
#define RESP_ARGS_MAX INT64_C(0x7fffffff)  /* the same for their number */

#define RESP_TOO_LONG "string exceeds maximum allowed size (proto-max-bulk-len)"

typedef enum RespFound {
	RESP_MORE,    /* not all of a request has come */
	RESP_REQUEST, /* one whole request */
	RESP_NOTHING, /* an empty one: no answer */
	RESP_REFUSED, /* a whole request that was too large, and has been thrown away: status_detail() says why */
	RESP_BROKEN   /* where the next request begins is unknown: status_detail() says why */
} RespFound;

/* Zero for a new connection, but for the limits. Free `args`. */
typedef struct RespParser {
	size_t max_value;   /* longest argument, bytes */
	size_t max_request; /* longest request */
	size_t room;        /* so many bytes before each argument may be overwritten; more than 1 costs a copy */
	/* Of the request that is coming: */
	size_t at;       /* so many of its bytes have been looked at */
	uintptr_t start; /* where it stood then */
	int64_t missing; /* arguments of which nothing has been found; 0: the request's first line has not come */
	int64_t bulk;    /* bytes of the argument that comes now, with the two behind it; 0: its length comes */
	Status refused;  /* what is wrong with it, as a whole */
	ARRAY_OF(Slice) args;
	Buf copies; /* of words, or if there has to be room; free it, too */
} RespParser;

/*
 * Look at what has come since the last call. in: from the first byte on that has not been used up. *used: so many bytes
 * are used up now; the arguments of a request lie in them, or are copied.
 */
RespFound resp_parse(RespParser *p, Slice in, size_t *used);

/* Of a RESP_REQUEST, until the next call. At least one. */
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

/* Has some of a request come? */
static inline bool
resp_coming(const RespParser *p)
{
	return p->at > 0 || p->missing > 0;
}

/* Is a request under way of which bytes have been thrown away? */
static inline bool
resp_refusing(const RespParser *p)
{
	return p->refused != ST_OK;
}

#endif
