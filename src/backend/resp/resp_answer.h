/*
 * resp_answer.h - answers, in the version of the protocol that the client has chosen.
 *
 * RESP2 lacks the maps, sets and doubles of RESP3. A command names the type that it means, and these functions choose
 * the encoding. All append to the client's output, and an error for the client is an answer like any other. They fail
 * if memory is short or the answer is too large. The connection then closes, unless the caller handles the failure.
 */
#ifndef BACKEND_RESP_ANSWER_H
#define BACKEND_RESP_ANSWER_H

#include "resp_client.h"

KV_CHECK Status resp_ok(RespClient *k);
/* Appends a simple string. The text must contain neither CR nor LF. */
KV_CHECK Status resp_simple(RespClient *k, const char *text);
KV_CHECK Status resp_int(RespClient *k, int64_t n);
KV_CHECK Status resp_bulk(RespClient *k, Slice s);
/* Appends a C string as a bulk string. */
KV_CHECK Status resp_text(RespClient *k, const char *s);
/* Appends a name and an integer, as one pair of a map. */
KV_CHECK Status resp_named_int(RespClient *k, const char *name, uint64_t n);
KV_CHECK Status resp_null(RespClient *k);
KV_CHECK Status resp_null_array(RespClient *k);
/* These append the header of an aggregate. The caller then appends n elements, or n pairs for a map. */
KV_CHECK Status resp_array(RespClient *k, size_t n);
KV_CHECK Status resp_map(RespClient *k, size_t n);
KV_CHECK Status resp_set(RespClient *k, size_t n);
KV_CHECK Status resp_push(RespClient *k, size_t n);
/*
 * Moves the output from the offset `head` to its end, at most 64 bytes, to the earlier offset `at`. This is for an
 * answer whose length is only known at its end.
 */
void resp_put_first(RespClient *k, size_t at, size_t head);
/*
 * Inserts a header before the n elements that were appended from the offset `out_start` on. `begin` writes the header,
 * and is for example resp_array() or resp_map().
 */
KV_CHECK Status resp_begin_before(RespClient *k, size_t out_start, Status (*begin)(RespClient *, size_t),
								  size_t n);
/* Appends a text that is meant for people: a verbatim string in RESP3, and a bulk string in RESP2. */
KV_CHECK Status resp_verbatim(RespClient *k, Slice text);
KV_CHECK Status resp_double(RespClient *k, double d);

/* Appends an error, whose first word is its code, as in "ERR syntax error". CR and LF become blanks. */
KV_CHECK Status resp_error(RespClient *k, const char *fmt, ...) KV_PRINTF(2, 3);
/*
 * Appends the error for a Status. Its text is the last status detail, unless clients expect particular words. Depending
 * on the status, the request may instead be routed again, or the connection closed.
 */
KV_CHECK Status resp_refuse(RespClient *k, Status st);
/*
 * Counts the running command as failed, at most once. `rejected` means that it was refused before it began.
 * resp_error() and resp_refuse() do this themselves.
 */
void resp_count_failure(RespClient *k, bool rejected);
/* Appends the error for a Status to `out`, where there is no client to pass to resp_refuse(). */
KV_CHECK Status resp_put_error(Buf *out, Status st, const char *text);

/* Returns true if the client is pooled, and its answer needs a borrowed backend to grow by `more` bytes. */
bool resp_outgrows_pool(const RespClient *k, size_t more);

#endif
