/*
 * hash_set.h - a set of 64-bit hashes, for callers that would need too much memory for the keys themselves.
 *
 * It answers "was this key added?", for example for a large transaction. Each key takes one 8-byte slot of a table
 * that is at most three quarters full, however long the key is. A no is certain, and a yes is wrong only if two hashes
 * collide. Keys cannot be listed or removed.
 */
#ifndef COMMON_HASH_SET_H
#define COMMON_HASH_SET_H

#include "common/bytes.h"

/* A set of the 64-bit hashes of keys. A zeroed struct is an empty set. */
typedef struct HashSet {
	uint64_t *bucket;
	size_t buckets, n;
} HashSet;

/* Adds the hash of `key` to the set. Returns OUT_OF_MEMORY if the table cannot grow. */
KV_CHECK Status hash_set_add(HashSet *set, Slice key);
/* Returns whether `key`, or another key with the same hash, was added. */
bool hash_set_has(const HashSet *set, Slice key);
void hash_set_free(HashSet *set);

#endif
