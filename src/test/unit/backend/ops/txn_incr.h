/*
 * txn_incr.h - an increment in a transaction, for tests.
 */
#ifndef TEST_TXN_INCR_H
#define TEST_TXN_INCR_H

#include "backend/txn.h"

static inline Status
txn_incr(Txn *t, Slice key, int64_t step, int64_t *number)
{
	uint8_t value[8];
	WriteOutcome out = { 0 };

	put_u64(value, (uint64_t) step);
	KV_TRY(txn_do(t, &(Op) { .kind = OP_INCR, .key = key, .value = slice_of(value, sizeof value) }, &out));
	*number = (int64_t) out.number;
	return out.status;
}

#endif
