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

/* The range that the condition "empty", or a step "scan" or "count", reads in a transaction. */
typedef struct HttpRange {
	/* The bounds, as clients' keys. An empty `end` means that there is no upper bound. */
	Slice start, end;
	/* The most entries to read, or 0 for no limit. */
	uint64_t limit;
	bool reverse, keys_only, counts;
} HttpRange;

/* One item of a transaction: a condition of "if", or an operation of "then" or "else". Its key is an internal key. */
typedef struct HttpStep {
	/* The range to read, or NULL if the step is about the single key op.key. */
	const HttpRange *range;
	/* The step is {"get": KEY} or reads a range. Otherwise it runs `op`, which is an OP_CHECK for a condition. */
	bool reads;
	Op op;
	/* The storage for a number to which `op` points: an expected version, or the amount of an increment. */
	uint8_t number[8];
} HttpStep;

typedef enum HttpSteps { STEPS_IF, STEPS_THEN, STEPS_ELSE, STEPS_LISTS } HttpSteps;

typedef struct HttpTxn {
	/* One array of HttpStep each for "if", "then" and "else". */
	ARRAY_OF(HttpStep) list[STEPS_LISTS];
	/* The keys, values and ranges of the steps are allocated here. */
	Arena memory;
} HttpTxn;

/*
 * Parse the JSON body of POST /v1/txn. Returns BAD_REQUEST if it is invalid, KEY_TOO_LARGE or VALUE_TOO_LARGE if a key
 * or value is too long, BATCH_TOO_LARGE if it has too many steps, or OUT_OF_MEMORY. Call http_txn_free() afterwards,
 * also after a failure.
 */
KV_CHECK Status http_txn_parse(Slice json, HttpTxn *out);
void http_txn_free(HttpTxn *t);

/* Account for the memory of a transaction's results so far. Returns BATCH_TOO_LARGE if they exceed TXN_ANSWERS_MAX. */
static inline Status
http_txn_check_size(const Buf *results)
{
	if (results->len <= TXN_ANSWERS_MAX)
		return work_hold(WORK_ANSWER, results->len);
	return status_fail(ST_BATCH_TOO_LARGE, "the results of a transaction take more than %zu bytes",
					   TXN_ANSWERS_MAX);
}

/* ---- http_txn_range.c: steps with a range. They fail with BATCH_TOO_LARGE once clock_mono_ns() reaches until_ns */
KV_CHECK Status http_txn_is_empty(Txn *t, const HttpStep *step, uint64_t until_ns, bool *empty);
/* Run a step "scan" or "count", and append the JSON members of its result. */
KV_CHECK Status http_txn_put_range(Txn *t, const HttpStep *step, uint64_t until_ns, Buf *out);

#endif
