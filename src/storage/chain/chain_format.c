/*
 * chain_format.c - encodes and checks the operation CHAIN (storage/chain.h). Any process runs it.
 *
 * An atomic write that is too large for one log record is split into adjacent records, a *chain*. Each begins with this
 * operation, which has the positions where the chain starts and ends. So a replica can tell from the log alone whether
 * the chain is complete.
 */
#include "storage/chain.h"

Status
chain_encode_op(Buf *body, ChainSpan span)
{
	uint8_t value[sizeof span];

	put_u64(value, span.start);
	put_u64(value + sizeof(Lsn), span.end);
	return op_encode(body, &(Op){ .kind = OP_CHAIN,
								  .key = slice_of(CHAIN_KEY, sizeof CHAIN_KEY - 1),
								  .value = slice_of(value, sizeof value) });
}

bool
chain_op_is_sound(const Op *op)
{
	return op->condition == COND_NONE && op->flags == 0 && op->value.len == sizeof(ChainSpan) &&
		   slice_eq(op->key, slice_of(CHAIN_KEY, sizeof CHAIN_KEY - 1));
}
