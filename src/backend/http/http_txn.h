/*
 * http_txn.h - what a request for /v1/txn asks for.
 */
#ifndef BACKEND_HTTP_TXN_H
#define BACKEND_HTTP_TXN_H

#include "common/arena.h"
#include "http_client.h"

/* One of "if", whose op is an OP_CHECK, or one thing to do. Keys are internal. */
typedef struct HttpStep {
	bool reads; /* {"get": KEY}; else: */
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

#endif
