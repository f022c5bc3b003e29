/*
 * op_pace.c - throttles writes to a range of keys that is moving to another shard.
 *
 * A move never ends if clients write faster than the range is copied. So when the copy is too slow, writes to that
 * range wait a little, by their size, before they enter the log. Other writes wait only if they share a batch with
 * one.
 */
#include "ops_internal.h"
#include "storage/databases.h"
#include "storage/shard.h"
#include "storage/shard_copy.h"
#include "storage/part_keys.h"

uint64_t
shard_paced_bytes(Slice body)
{
	Reader reader = reader_of(body.data, body.len);
	uint64_t move = shard_paced_move(), number, bytes = 0;
	const Ownership *o = shard_table(&number);
	Buf head = { 0 };
	Op op;

	while (move != 0 && o != NULL && reader_left(&reader) > 0 && op_decode(&reader, &op) == ST_OK) {
		const OwnedRange *r;
		Slice key = op.key;

		if (is_parts_keyspace(key.data[0]) && op.kind != OP_DELETE_RANGE &&
			part_head_key(key, &head) == ST_OK)
			key = slice_buf(&head);
		if (!is_database_space(key.data[0]))
			continue;
		r = range_of_key(o, key);
		if (r->move == move && r->keep != 0)
			bytes += shard_copied_bytes(&op);
	}
	buf_free(&head);
	return bytes;
}

void
shard_slow_down(Slice body)
{
	uint64_t bytes = shard_paced_bytes(body);

	if (bytes > 0)
		shard_pay(bytes);
}
