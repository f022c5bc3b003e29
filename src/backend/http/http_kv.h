/*
 * http_kv.h - the parsed form of an HTTP request for one key, /v1/kv/KEY.
 *
 * Such a request spreads its meaning over the path, the query, and the fields If-Match and If-None-Match. The parser
 * collects and checks all of it without the body, so a bad write can be refused before its value is received.
 * HttpTerms has the options that all requests for keys share (http_options.h).
 */
#ifndef BACKEND_HTTP_KV_H
#define BACKEND_HTTP_KV_H

#include "http_etag.h"
#include "http_options.h"

typedef struct HttpKv {
	HttpTerms terms;
	/* The decoded key, in the caller's buffer. The OP_KEY_ROOM bytes before it may be overwritten. */
	Slice key;
	/* The key as it was sent, still percent-encoded. */
	Slice given;
	/* The time to live, or 0 if none was given. */
	uint64_t ttl_ms;
	/* How long a long poll may wait (http_poll.c). */
	uint64_t wait_ms;
	/* The id of the lease to attach the key to, or 0 for none. */
	uint64_t lease;
	bool keep_ttl;
	/* The key was given as ?key=, not in the path. */
	bool in_query;
	/* The path is /KEY instead of /v1/kv/KEY, so the body of a PUT is JSON. */
	bool is_short;
	/* The request is a POST that adds `step` to the key's number. */
	bool increments;
	int64_t step;
	HttpTags match, none_match;
} HttpKv;

/*
 * Parse a request for one key into *q, and decode the key into the buffer `key`. Returns BAD_REQUEST for an invalid
 * option, condition or key, and KEY_TOO_LARGE if the key is too long.
 */
KV_CHECK Status http_kv_parse(const HttpHead *h, Buf *key, HttpKv *q);
/*
 * Parse the JSON body of PUT /KEY (http_short.c). *value points into the body or into `memory`. A TTL in the body is
 * stored in q. Returns BAD_REQUEST if the body is invalid.
 */
KV_CHECK Status http_short_body(Slice body, Buf *memory, HttpKv *q, Slice *value);

#endif
