/*
 * resp_answer.h - answers, in the version of the protocol that the client has chosen.
 *
 * RESP2 lacks the maps, sets and doubles of RESP3. A command names the type that it means, and these functions choose
 * the encoding. All append to the client's output, and an error for the client is an answer like any other. Not OK:
 * memory is short or the answer too large, and the connection ends unless the caller handles that.
 */
#ifndef BACKEND_RESP_ANSWER_H
#define BACKEND_RESP_ANSWER_H

#include "resp_client.h"

KV_CHECK Status resp_ok(RespClient *k);
/* text: without CR and LF */
KV_CHECK Status resp_simple(RespClient *k, const char *text);
KV_CHECK Status resp_int(RespClient *k, int64_t n);
KV_CHECK Status resp_bulk(RespClient *k, Slice s);
KV_CHECK Status resp_text(RespClient *k, const char *s);                     /* a bulk string */
KV_CHECK Status resp_named_int(RespClient *k, const char *name, uint64_t n); /* one pair of a map */
KV_CHECK Status resp_null(RespClient *k);
KV_CHECK Status resp_null_array(RespClient *k);
/* The beginning; n elements follow, of a map n pairs. */
KV_CHECK Status resp_array(RespClient *k, size_t n);
KV_CHECK Status resp_map(RespClient *k, size_t n);
KV_CHECK Status resp_set(RespClient *k, size_t n);
KV_CHECK Status resp_push(RespClient *k, size_t n);
/* For an answer whose length is known last: move the bytes from `head` on, at most 64, before those from `at` on. */
void resp_put_first(RespClient *k, size_t at, size_t head);
/* The elements from `mark` on in the output turn out to be n. Put resp_array() or resp_map() before them. */
KV_CHECK Status resp_begin_before(RespClient *k, size_t mark, Status (*begin)(RespClient *, size_t),
								  size_t n);
/* A text for people. */
KV_CHECK Status resp_verbatim(RespClient *k, Slice text);
KV_CHECK Status resp_double(RespClient *k, double d);

/* An error; its first word is the code, as in "ERR syntax error". CR and LF become blanks. */
KV_CHECK Status resp_error(RespClient *k, const char *fmt, ...) KV_PRINTF(2, 3);
/* The error for a Status, with the last status detail as text where clients need no certain words. */
KV_CHECK Status resp_refuse(RespClient *k, Status st);
/* Both count the command that runs as failed, once. This is for other errors. rejected: it has not begun. */
void resp_count_failure(RespClient *k, bool rejected);
/* resp_refuse() without a client. */
KV_CHECK Status resp_put_error(Buf *out, Status st, const char *text);

#endif
