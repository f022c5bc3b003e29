/*
 * http_txn.h - what a request for /v1/txn asks for.
 *
 * POST /v1/txn is an atomic {"if":[...],"then":[...],"else":[...]}. A transaction may run again after a conflict, so
 * its JSON is parsed beforehand into three lists of *steps*, each a condition or an operation. An *internal* key has
 * the prefix with which it is stored (backend/key.h).
 */
#ifndef BACKEND_HTTP_TXN_H
#define BACKEND_HTTP_TXN_H

#include "backend/txn.h"
#include "backend/work.h"
#include "common/arena.h"
#include "http_client.h"

/* Of the condition "empty", and of the steps "scan" and "count". */
typedef struct HttpRange {
	Slice start, end; /* clients' keys; an empty end means none */
	uint64_t limit;   /* 0: none */
	bool reverse, keys_only, counts;
} HttpRange;

/* One of "if", whose op is an OP_CHECK, or one thing to do. Keys are internal. */
typedef struct HttpStep {
	const HttpRange *range; /* NULL: it is about a key */
	bool reads;             /* {"get": KEY}, or a range; else: */
	Op op;
	uint8_t number[8]; /* memory for op: a version, or the step of an increment */
} HttpStep;

typedef enum HttpSteps { STEPS_IF, STEPS_THEN, STEPS_ELSE, STEPS_LISTS } HttpSteps;

typedef struct HttpTxn {
	Buf list[STEPS_LISTS]; /* HttpStep[] */
	Arena memory;          /* of keys and values */
} HttpTxn;

/*
 * Understand the request; free it in any case. BAD_REQUEST, KEY_TOO_LARGE, VALUE_TOO_LARGE, BATCH_TOO_LARGE,
 * OUT_OF_MEMORY.
 */
KV_CHECK Status http_txn_parse(Slice json, HttpTxn *out);
void http_txn_free(HttpTxn *t);

/* BATCH_TOO_LARGE: the results so far take too much memory. */
static inline Status
http_txn_check_size(const Buf *results)
{
	if (results->len <= TXN_ANSWERS_MAX)
		return work_hold(WORK_ANSWER, results->len);
	return status_fail(ST_BATCH_TOO_LARGE, "the results of a transaction take more than %zu bytes",
					   TXN_ANSWERS_MAX);
}

/* ---- http_txn_range.c, for a step with a range. They give up at until_ns, by clock_mono_ns() */
KV_CHECK Status http_txn_is_empty(Txn *t, const HttpStep *step, uint64_t until_ns, bool *empty);
/* Append the members of its result. */
KV_CHECK Status http_txn_put_range(Txn *t, const HttpStep *step, uint64_t until_ns, Buf *out);

#endif
