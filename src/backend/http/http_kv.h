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
	Slice key;        /* in the client's scratch buffer, behind a byte that may be overwritten */
	Slice given;      /* the same as it was sent */
	uint64_t ttl_ms;  /* 0: none */
	uint64_t wait_ms; /* for http_poll.c */
	uint64_t lease;   /* 0: none */
	bool keep_ttl;
	bool in_query;   /* the key came as ?key= */
	bool is_short;   /* /KEY instead of /v1/kv/KEY: the body of a PUT is JSON */
	bool increments; /* POST: add ... */
	int64_t step;    /* ... this */
	HttpTags match, none_match;
} HttpKv;

/* Understand the request. The key is made in `key`. BAD_REQUEST, KEY_TOO_LARGE. */
KV_CHECK Status http_kv_parse(const HttpHead *h, Buf *key, HttpKv *q);
/*
 * http_short.c: the value that the body of a short PUT has, in itself or in `memory`; a TTL is added to q.
 * BAD_REQUEST.
 */
KV_CHECK Status http_short_body(Slice body, Buf *memory, HttpKv *q, Slice *value);

#endif
