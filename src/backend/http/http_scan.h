/*
 * http_scan.h - the parsed form of an HTTP request that reads or deletes a range of keys.
 *
 * A range may be too large for one read or one answer. So an HttpScan also records what is left of it, and can be
 * encoded as a *cursor*, with which the next request continues at the same snapshot. A *place* is a position in the
 * order in which keys are stored, which differs from that of their names if keys are hashed.
 */
#ifndef BACKEND_HTTP_SCAN_H
#define BACKEND_HTTP_SCAN_H

#include "http_options.h"

typedef struct HttpScan {
	HttpTerms terms;
	Slice prefix, first, last, cursor; /* as they were sent; data NULL: not */
	uint32_t limit;                    /* entries of this answer; 0: all */
	uint32_t preview;                  /* of each value only so many bytes, and its size; 0: all of it */
	bool reverse, keys_only, typed;
	bool readable;    /* leave out what the client may not read, instead of refusing the range */
	Buf start, end;   /* what is left to read, [start, end): clients' keys, with room for an internal one */
	Buf behind;       /* where keys are hashed: only what comes behind this place */
	bool after_start; /* start itself is not in it */
	bool unbounded;   /* end is the last key */
} HttpScan;

/* Does a collection get a line with its type and size? Else it is a key without a value, or it ends the scan. */
static inline bool
http_scan_shows_types(const HttpScan *q)
{
	return q->typed || q->preview != 0;
}

/* Understand the request. BAD_REQUEST, KEY_TOO_LARGE. Whatever comes of it, free it. */
KV_CHECK Status http_scan_parse(const HttpHead *h, HttpScan *q);
void http_scan_free(HttpScan *q);

/* For other routes that name a range: options for their tables, and then the bounds that follow from them. */
KV_CHECK Status http_scan_take_prefix(void *q, Slice value);
KV_CHECK Status http_scan_take_start(void *q, Slice value);
KV_CHECK Status http_scan_take_end(void *q, Slice value);
KV_CHECK Status http_scan_take_keys(void *q, Slice value);
KV_CHECK Status http_scan_take_readable(void *q, Slice value);
KV_CHECK Status http_scan_range(HttpScan *q);
/* BAD_REQUEST: the range would have other keys if each plus in the query were a space. */
KV_CHECK Status http_scan_check_plus(Client *c, const HttpScan *q);

static inline Slice
http_scan_key(const Buf *b)
{
	return b->len > 0 ? slice_of(b->data + OP_KEY_ROOM, b->len - OP_KEY_ROOM) : slice_of(NULL, 0);
}
/* Go on here: behind the key, or with it. Where keys are hashed, behind a place. */
KV_CHECK Status http_scan_move(HttpScan *q, Slice key, bool with_it);
/* Append text by which another request goes on with what is left, at this snapshot. */
KV_CHECK Status http_scan_cursor(const HttpScan *q, Lsn snapshot, Buf *out);
/* Would that text fit into the head of a request if it went on at this key? */
bool http_scan_cursor_fits(const HttpScan *q, Slice key);
/* Does the map give all of this range of clients' keys to one shard? */
bool http_is_on_one_shard(Slice start, Slice end, bool unbounded);
/* Append the line of an entry, whose key is `key` for clients. */
KV_CHECK Status http_scan_put_entry(Buf *out, const Entry *e, Slice key, const HttpScan *q);
/* Append ,"size":N and the first n bytes, if they are at hand; no character is cut in two. */
KV_CHECK Status http_put_preview(Buf *out, Slice value, size_t n);

#endif
