/*
 * http_options.h - parses the path and the query of an HTTP request.
 *
 * Options such as the freshness of a read have to mean the same on every path. So they are parsed in one place, into
 * HttpTerms, and each handler (*route*) adds a table of its own options. An unknown option is an error, so a misspelt
 * one is not silently ignored.
 */
#ifndef BACKEND_HTTP_OPTIONS_H
#define BACKEND_HTTP_OPTIONS_H

#include "http_client.h"

/* What any request for keys may say. The first member of what a route asks for. */
typedef struct HttpTerms {
	ReadOptions read;
	WriteOptions write;
	uint8_t space; /* of the option `db`; else KEYSPACE_USER */
} HttpTerms;

/* An option of the query, ?name=value&name. `q` begins with HttpTerms; value.data NULL: it has none. */
typedef struct HttpOption {
	const char *name;
	unsigned methods; /* bits of HttpMethod */
	Status (*take)(void *q, Slice value);
} HttpOption;

#define HTTP_READS (1U << HTTP_GET | 1U << HTTP_HEAD)
#define HTTP_PUTS (1U << HTTP_PUT)
#define HTTP_POSTS (1U << HTTP_POST)
#define HTTP_DELETES (1U << HTTP_DELETE)
#define HTTP_WRITES (HTTP_PUTS | HTTP_POSTS | HTTP_DELETES)

/* Hand each word of the query to its option, and to those of HttpTerms. BAD_REQUEST: one that this method has not. */
KV_CHECK Status http_options(const HttpHead *h, const HttpOption *known, size_t n, void *q);
/* For how many ms does the option `forward` ask this node to try other nodes? 0: it is not there, or not valid. */
int http_forward_asked(const HttpHead *h);
bool http_has_option(const HttpHead *h, const char *name);
/* The same with its value, as it was sent. */
bool http_option_value(const HttpHead *h, const char *name, Slice *value);
/* Replace the content of `out` by the query without this option. */
KV_CHECK Status http_query_without(const HttpHead *h, const char *name, Buf *out);

/* Append what stands for itself or as %XX; it is decoded once. BAD_REQUEST. */
KV_CHECK Status http_decode(Slice from, bool plus_is_space, Buf *out);
/* The same for a key in a query, where the setting http_query_plus says what a plus is. */
KV_CHECK Status http_decode_query(Slice from, Buf *out);
/* Replace `key` by what follows `before_key` in the path, or by the option key=, which was `given`. BAD_REQUEST. */
KV_CHECK Status http_named_key(const HttpHead *h, const char *before_key, Slice given, Buf *key);
/* A time with a unit. BAD_REQUEST: also more than PROTO_TTL_MAX, or 0. */
KV_CHECK Status http_duration(Slice value, uint64_t *ms);
/* How long to wait: a time with a unit, from 0 to 10 minutes. BAD_REQUEST. */
KV_CHECK Status http_wait_time(Slice value, const char *name, uint64_t *ms);
/* An option that needs a value, and may appear once. BAD_REQUEST. */
KV_CHECK Status http_take_word(Slice *to, Slice value, const char *name);
/* An option that stands alone, or is true or false. BAD_REQUEST. */
KV_CHECK Status http_flag(Slice value, const char *name, bool *out);

/* HttpOption.take() for `db`. */
KV_CHECK Status http_take_db(void *q, Slice value);
/* HttpOption.take() for `at`: a version or a time. In http_history.c. */
KV_CHECK Status http_take_at(void *q, Slice value);

/* ---- http_plus.c. These read keys. given: the value of an option as it was sent */
/* Has it a plus that the client may have meant as a space? */
bool http_plus_is_unclear(Slice given);
/* Append the key that it is if each + is a space, and the key's beginning up to and with its first +. */
KV_CHECK Status http_plus_readings(Slice given, Buf *with_spaces, Buf *up_to_plus);
/* BAD_REQUEST, which names the option: this shard has a key in [start, end) that the client may read. */
KV_CHECK Status http_plus_check(Client *c, const ReadOptions *read, const char *option, Slice start,
								Slice end);
/* The same for the option `key`: is there a key with spaces where it has a plus? */
KV_CHECK Status http_plus_check_key(Client *c, const ReadOptions *read, Slice given);
/* Has the range a key? It is a read of its own, and fails as op_begin_read() and op_scan() do. */
KV_CHECK Status http_find_key(Client *c, const ReadOptions *read, const KeyRange *range, bool *found);

#endif
