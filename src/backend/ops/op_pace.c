/*
 * op_pace.c - writes to a range that moves wait a little before they enter the log, if it is copied too slowly.
 *
 * Others do not, unless they share a batch with such a one.
 */
#include "ops_internal.h"
#include "storage/range.h"
#include "storage/shard.h"

void
shard_slow_down(const WriteRun *run)
{
	Reader reader = reader_of(run->body.data, run->body.len);
	uint64_t move = shard_paced_move(), number, bytes = 0;
	const Ownership *o = shard_table(&number);
	Op op;

	while (move != 0 && o != NULL && reader_left(&reader) > 0 && op_decode(&reader, &op) == ST_OK) {
		const OwnedRange *r;

		if (op.key.data[0] != KEYSPACE_USER)
			continue;
		r = &o->range[ownership_find(o, slice_of(NULL, 0), slice_of(op.key.data + 1, op.key.len - 1))];
		if (r->move == move && r->keep != 0)
			bytes += op_encoded_size(&op);
	}
	if (bytes > 0)
		shard_pay(bytes);
}
