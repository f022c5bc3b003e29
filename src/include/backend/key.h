/*
 * key.h - converts between a key as a client names it and the key under which it is stored; also ranges of keys.
 *
 * Redis' numbered databases and the server's own data share one ordered store. So a stored (*internal*) key begins with
 * a byte, the *keyspace*, that keeps them apart (storage/entry.h). Keys are divided among shards by name or by hash
 * slot, which is called the *placement*. If they are hashed, the slot follows the keyspace, so that the keys of a slot
 * are adjacent. To save a copy, this prefix is mostly written into the bytes before the client's key.
 */
#ifndef BACKEND_KEY_H
#define BACKEND_KEY_H

#include "common/shard_map.h"
#include "storage/entry.h"
#include "storage/shard_head.h"

/* Bytes before a client's key that op_key_in() may overwrite. */
#define OP_KEY_ROOM (1 + SHARD_SORT_KEY_PREFIX)
/*
 * op_key_before() returns the length of an internal key's prefix, and op_key_max() the longest length of a client's
 * key.
 */
static inline size_t
op_key_before(void)
{
	return shard_is_hashed() ? OP_KEY_ROOM : 1;
}
static inline size_t
op_key_max(void)
{
	return INTERNAL_KEY_MAX - op_key_before();
}
/* Checks the length of a client's key. Returns BAD_REQUEST if it is empty, and KEY_TOO_LARGE if it is too long. */
KV_CHECK Status op_check_key(Slice key);
/*
 * Is this the internal form of the empty key? Redis clients may name it. It is absent in every shard, and nothing
 * creates it: op_refuse_empty_key() returns BAD_REQUEST.
 */
static inline bool
op_key_is_empty(Slice internal)
{
	return internal.len <= OP_KEY_ROOM && internal.len == op_key_before() &&
		   internal.data[0] != KEYSPACE_SYSTEM;
}
KV_CHECK Status op_refuse_empty_key(void);
/* The two forms of op_key_in(): op_key_plain() for keys that are not hashed, and op_key_hashed() for those that are. */
static inline Slice
op_key_plain(Slice key, uint8_t keyspace)
{
	union {
		const uint8_t *in;
		uint8_t *out;
	} before = { key.data - 1 };

	*before.out = keyspace;
	return slice_of(before.in, key.len + 1);
}
Slice op_key_hashed(Slice key, uint8_t keyspace);
/* The internal key of a client's key, without a copy: up to OP_KEY_ROOM bytes before it are overwritten. */
static inline Slice
op_key_in(Slice key, uint8_t keyspace)
{
	if (shard_is_hashed())
		return op_key_hashed(key, keyspace);
	return op_key_plain(key, keyspace);
}
static inline Slice
op_key_in_place(Slice key)
{
	return op_key_in(key, KEYSPACE_USER);
}
/*
 * Like op_key_in_place(), for a key without room before it. *internal is a copy in `memory`. Fails as op_check_key()
 * does.
 */
KV_CHECK Status op_key_copy(Slice key, Buf *memory, Slice *internal);
/* Like op_key_copy(), in the keyspace `space`. With 0, that is KEYSPACE_USER. */
KV_CHECK Status op_key_copy_in(Slice key, uint8_t space, Buf *memory, Slice *internal);
/*
 * Makes the internal bounds of a range deletion in place, like op_key_in_place(). With `unbounded`, the range has no
 * end. Returns BAD_REQUEST if keys are hashed, and the range is neither within one slot nor all keys.
 */
KV_CHECK Status op_range_in_place(Slice start, Slice end, bool unbounded, Slice *first, Slice *last);
/* Returns the key as the client gave it, which is the end of the internal key. */
static inline Slice
op_key_given(Slice internal)
{
	size_t before = op_key_before();

	return slice_of(internal.data + before, internal.len - before);
}

/* ---- ranges */
/*
 * A range of keys for a scan, which visits them in the order of their sort keys. A sort key is an internal key without
 * its keyspace. If keys are not hashed, that is the client's key itself. Otherwise it begins with the hash slot, so a
 * range of clients' keys is in order only if they all have one slot (shard_range_slot()). Any other range is visited
 * slot by slot.
 */
typedef struct KeyRange {
	/* The bounds [start, end) of the range, as clients name keys unless `sort_keys` is set. */
	Slice start, end;
	/* True if `start` itself is not in the range. */
	bool after_start;
	/* True if the range reaches to the last key, and `end` is empty. */
	bool unbounded;
	/* The keyspace to scan, or 0 for KEYSPACE_USER. */
	uint8_t space;
	/* True if `start` and `end` are sort keys. */
	bool sort_keys;
	/* Keys that the client may not read are left out. Otherwise a range with such keys is refused with DENIED. */
	bool allowed;
	/* Keys of other shards are left out. Otherwise a range with such keys is refused with WRONG_SHARD. */
	bool own;
	/* True if a collection has its head as its value, also in a walk for keys only. */
	bool heads;
	/* With `heads`: only the first byte of a head is needed, which is the type. The value may then end after it. */
	bool only_types;
	/* True if the scan is not audited, because the caller sees to that (audit_keys.h). */
	bool skips_audit;
	/* If this is set and the range spans several hash slots, only first_slot to last_slot are visited. */
	bool some_slots;
	uint16_t first_slot, last_slot;
	/*
	 * If keys are hashed, the sort key at which the scan continues. A reverse scan continues before it. If it is empty,
	 * the scan starts at the beginning.
	 */
	Slice from;
	/* True if the scan continues after `from`, not at it. */
	bool after_from;
} KeyRange;
/* op_sort_key() returns an internal key without its keyspace. op_key_at_sort_key() returns the client's key in that. */
static inline Slice
op_sort_key(Slice internal)
{
	return slice_of(internal.data + 1, internal.len - 1);
}
static inline Slice
op_key_at_sort_key(Slice sort_key)
{
	size_t before = op_key_before() - 1;

	return slice_of(sort_key.data + before, sort_key.len - before);
}

#endif
