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
/* How many bytes an internal key has before the client's, and the longest that a client's may be. */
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
/* Key given by a client: BAD_REQUEST when empty, KEY_TOO_LARGE. */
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
/* op_key_in() by placement. */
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
/* The same for a key that has no room before it: *internal lives in `memory`. It fails as op_check_key() does. */
KV_CHECK Status op_key_copy(Slice key, Buf *memory, Slice *internal);
/* The same in a keyspace; 0: KEYSPACE_USER. */
KV_CHECK Status op_key_copy_in(Slice key, uint8_t space, Buf *memory, Slice *internal);
/*
 * Bounds of a range deletion, as op_key_in_place(); unbounded: without an end. BAD_REQUEST: keys are hashed, and it is
 * neither within one slot nor everything.
 */
KV_CHECK Status op_range_in_place(Slice start, Slice end, bool unbounded, Slice *first, Slice *last);
/* The client's key in an internal one. */
static inline Slice
op_key_given(Slice internal)
{
	size_t before = op_key_before();

	return slice_of(internal.data + before, internal.len - before);
}

/* ---- ranges */
/*
 * A walk visits keys in the order of their *places*. The place of a key is its internal key without the keyspace: where
 * keys are not hashed, the client's key itself. Else it begins with the slot, so a range of clients' keys is in order
 * only if all of them have one slot (shard_range_slot()); any other is visited slot by slot.
 */
typedef struct KeyRange {
	Slice start, end; /* clients' keys: [start, end) */
	bool after_start; /* start itself is not in it */
	bool unbounded;   /* to the last key; end is empty */
	uint8_t space;    /* keyspace; 0: KEYSPACE_USER */
	bool places;      /* start and end are places */
	bool allowed;     /* what the client may not read is left out; else such a range is refused with DENIED */
	bool own;         /* what other shards have is left out; else such a range is refused with WRONG_SHARD */
	bool heads;       /* a collection has its head as its value, also in a walk for keys only */
	bool noted;       /* the caller tells audit_keys.h of it */
	bool some_slots;  /* of a range of several slots, only first_slot to last_slot */
	uint16_t first_slot, last_slot;
	/* Where keys are hashed: the place to go on at, in reverse before it; empty: at the beginning. */
	Slice from;
	bool after_from; /* behind it */
} KeyRange;
/* The place of an internal key, and the client's key at a place. */
static inline Slice
op_sort_key(Slice internal)
{
	return slice_of(internal.data + 1, internal.len - 1);
}
static inline Slice
op_key_at_sort_key(Slice place)
{
	size_t before = op_key_before() - 1;

	return slice_of(place.data + before, place.len - before);
}

#endif
