/*
 * http_lease.h - the HTTP handlers of /v1/lease and /v1/lock, and the listing that they share.
 *
 * Each shard knows only its own leases and locks, but a client wants one list. So a handler supplies a function that
 * lists this shard's items, and http_list() adds those of the other shards.
 */
#ifndef BACKEND_HTTP_LEASE_H
#define BACKEND_HTTP_LEASE_H

#include "common/lock_key.h"
#include "http_json.h"
#include "http_options.h"

/* ---- http_lease.c */
KV_CHECK Status http_lease(HttpClient *k, const HttpHead *h);
KV_CHECK Status http_json_lease(Buf *b, const char *name, uint64_t id);

/* ---- http_lock.c */
bool http_lock_wants_body(HttpClient *k, const HttpHead *h, size_t *max);
KV_CHECK Status http_lock(HttpClient *k, const HttpHead *h);

/* ---- http_list.c */
/* One shard's part of a list is cut at this size, so that another node can receive it in one piece. */
#define HTTP_LIST_BYTES (OUT_FLUSH_BYTES / 2)

/* Describes a list to which each shard contributes, and which is answered as {"NAME":[...],"more":false}. */
typedef struct HttpList {
	const char *name;
	const ReadOptions *options;
	/* The request asks only for this shard's part. */
	bool own;
	/*
	 * This callback gets the HttpList as its argument. It appends this shard's elements to `out`, and sets `cut` if it
	 * left some out.
	 */
	OpRead read;
	void *arg;
	/* http_list() sets the remaining members. */
	Buf *out;
	/* The offset in `out` at which this shard's elements begin. */
	size_t from;
	bool cut;
} HttpList;

static inline bool
http_list_is_full(const HttpList *l)
{
	return l->out->len - l->from >= HTTP_LIST_BYTES;
}

/* Append the list to k->body. */
KV_CHECK Status http_list(HttpClient *k, const HttpHead *h, HttpList *l);
/* Answer with k->body, or with 204 if that is empty; or refuse if st is not OK. */
KV_CHECK Status http_json_answer(HttpClient *k, const HttpHead *h, Status st);

#endif
