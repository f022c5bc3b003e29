/*
 * key.c - clients' keys as the engine has them, and back.
 *
 * All databases and the system's own keys share one ordered store. So a stored (*internal*) key begins with a byte for
 * its *keyspace*, and then has its hash slot if keys are hashed among shards (backend/key.h). To save a copy, most
 * functions write this prefix into the bytes before the key, where the caller has to leave room.
 */
#include "backend/key.h"
#include "storage/range.h"

Status
op_refuse_empty_key(void)
{
	return status_fail(ST_BAD_REQUEST, "a key must have at least 1 byte");
}

Status
op_check_key(Slice key)
{
	if (key.len == 0)
		return op_refuse_empty_key();
	if (key.len > op_key_max())
		return status_fail(ST_KEY_TOO_LARGE, "a key has at most %zu bytes, this one %zu", op_key_max(),
						   key.len);
	return ST_OK;
}

Slice
op_key_hashed(Slice key, uint8_t keyspace)
{
	union {
		const uint8_t *in;
		uint8_t *out;
	} before = { key.data - OP_KEY_ROOM };

	(void) shard_sort_key_prefix(PLACEMENT_HASHED, key, before.out + 1);
	before.out[0] = keyspace;
	return slice_of(before.in, key.len + OP_KEY_ROOM);
}

/* Like op_key_hashed() in KEYSPACE_USER, but with the given slot instead of the key's own. */
static Slice
with_slot(Slice key, uint16_t slot)
{
	union {
		const uint8_t *in;
		uint8_t *out;
	} before = { key.data - OP_KEY_ROOM };

	before.out[0] = KEYSPACE_USER;
	before.out[1] = (uint8_t) (slot >> 8);
	before.out[2] = (uint8_t) slot;
	return slice_of(before.in, key.len + OP_KEY_ROOM);
}

Status
op_range_in_place(Slice start, Slice end, bool unbounded, Slice *first, Slice *last)
{
	uint16_t slot;

	*last = range_user_end();
	if (!shard_is_hashed()) {
		*first = op_key_in_place(start);
		if (!unbounded)
			*last = op_key_in_place(end);
		return ST_OK;
	}
	if (unbounded && (start.len == 0 || (start.len == 1 && start.data[0] == 0))) {
		*first = op_key_plain(slice_of(start.data, 0), KEYSPACE_USER);
		return ST_OK;
	}
	if (!shard_range_slot(start, end, unbounded, &slot))
		return status_fail(ST_BAD_REQUEST,
						   "keys are hashed: a range is deleted within one {tag}, or all keys at once");
	*first = with_slot(start, slot);
	*last = with_slot(end, slot);
	return ST_OK;
}

Status
op_key_copy(Slice key, Buf *memory, Slice *internal)
{
	return op_key_copy_in(key, KEYSPACE_USER, memory, internal);
}

Status
op_key_copy_in(Slice key, uint8_t space, Buf *memory, Slice *internal)
{
	KV_TRY(op_check_key(key));
	KV_TRY(buf_set(memory, slice_of("\0\0", OP_KEY_ROOM)));
	KV_TRY(buf_append_slice(memory, key));
	*internal = op_key_in(slice_of(memory->data + OP_KEY_ROOM, key.len), space != 0 ? space : KEYSPACE_USER);
	return ST_OK;
}
