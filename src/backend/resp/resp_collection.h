/*
 * resp_collection.h - how Redis commands use hashes, lists, sets, sorted sets and streams (*collections*).
 *
 * Such a command can fail at any step, with half of its answer written. So that it needs no cleanup code, it runs
 * inside resp_call(). One that only reads has the flag RESP_READ, and one that may write RESP_ATOMIC. For example:
 *
 *     Collection *c;
 *
 *     ... check all arguments; answer a mistake with resp_error() ...
 *     KV_TRY(resp_open(k, r->arg[1], TYPE_LIST, &c));
 *     KV_TRY(list_push(c, ...));
 *     KV_TRY(resp_save(c, CAUSE_LPUSH));
 *     return resp_int(k, (int64_t) c->count);
 *
 * From its first call of a function below, a command may return any Status. resp_call() then takes back what it has
 * answered so far, and answers the error. If the command has written something by then, its whole transaction fails. So
 * open all keys and check all arguments before the first change. resp_call() also closes the collections. Any command
 * may return WRONG_TYPE and BAD_REQUEST in this way.
 */
#ifndef BACKEND_RESP_COLLECTION_H
#define BACKEND_RESP_COLLECTION_H

#include "backend/collection.h"
#include "resp_client.h"

/*
 * Runs a command's function, closes the collections that it has opened, and turns its failure into an error answer.
 * Reads and all commands inside a transaction, EXEC or a script run through this.
 */
KV_CHECK Status resp_call(RespClient *k, const RespRequest *r, RespHandler run);
/* Calls resp_call() with t as the client's transaction. This is for the body of a transaction. */
KV_CHECK Status resp_call_in(Txn *t, const RespRequest *r, RespHandler run);

/*
 * These call op_collection_open() and op_collection_replace() for a key in the client's database. resp_call() closes
 * the collection.
 */
KV_CHECK Status resp_open(RespClient *k, Slice key, CollectionType type, Collection **c);
KV_CHECK Status resp_replace(RespClient *k, Slice key, CollectionType type, Collection **c);
/* Like resp_open(), but returns DENIED without the permission to write, even if the command would change nothing. */
KV_CHECK Status resp_open_to_write(RespClient *k, Slice key, CollectionType type, Collection **c);

static inline KV_CHECK Status
resp_save(Collection *c, Cause cause)
{
	return op_collection_save(c, cause);
}

/* Returns VALUE_TOO_LARGE if one of the n arguments is longer than max_value_size. */
KV_CHECK Status resp_check_elements(RespClient *k, const Slice *arg, int n);
/*
 * Appends one element of a long answer as a bulk string. Returns BATCH_TOO_LARGE once the output would exceed
 * TXN_ANSWERS_MAX.
 */
KV_CHECK Status resp_element(RespClient *k, Slice s);
/* Returns BATCH_TOO_LARGE if an answer of n elements cannot fit into TXN_ANSWERS_MAX, even if they are empty. */
KV_CHECK Status resp_expect_elements(RespClient *k, uint64_t n);

/* Returns Redis' limits for its compact encodings, as CONFIG SET has set them on this node. */
EncodingLimits resp_encoding_limits(void);

#endif
