/*
 * hash_set.c - open addressing with linear probing. A free bucket has 0, which is no hash.
 *
 * A caller wants to know whether it has seen a key, but cannot keep all keys in memory. So the set stores only 8 bytes
 * of hash for each, in an array of buckets. Very rarely it takes one key for another (common/hash_set.h).
 */
#include "common/hash_set.h"

#include <stdlib.h>

#include "common/hash.h"

#define BUCKETS_FIRST 1024

static uint64_t
hash_of(Slice key)
{
	return hash64(key.data, key.len, 0) | UINT64_C(1) << 63;
}

static uint64_t *
bucket_of(const HashSet *set, uint64_t hash)
{
	size_t mask = set->buckets - 1, i = hash & mask;

	while (set->bucket[i] != 0 && set->bucket[i] != hash)
		i = (i + 1) & mask;
	return &set->bucket[i];
}

static Status
grow(HashSet *set)
{
	HashSet larger = { .buckets = set->buckets > 0 ? 2 * set->buckets : BUCKETS_FIRST, .n = set->n };

	larger.bucket = calloc(larger.buckets, sizeof *larger.bucket);
	if (larger.bucket == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the hashes of %zu keys", set->n);
	for (size_t i = 0; i < set->buckets; i++)
		if (set->bucket[i] != 0)
			*bucket_of(&larger, set->bucket[i]) = set->bucket[i];
	free(set->bucket);
	*set = larger;
	return ST_OK;
}

Status
hash_set_add(HashSet *set, Slice key)
{
	uint64_t hash = hash_of(key), *bucket;

	if (set->n >= set->buckets / 4 * 3)
		KV_TRY(grow(set));
	bucket = bucket_of(set, hash);
	set->n += *bucket == 0;
	*bucket = hash;
	return ST_OK;
}

bool
hash_set_has(const HashSet *set, Slice key)
{
	return set->n > 0 && *bucket_of(set, hash_of(key)) != 0;
}

void
hash_set_free(HashSet *set)
{
	free(set->bucket);
	*set = (HashSet){ 0 };
}
