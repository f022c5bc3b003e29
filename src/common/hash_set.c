/*
 * hash_set.c - open addressing with linear probing. A free place has 0, which is no hash.
 *
 * A caller wants to know whether it has seen a key, but cannot keep all keys in memory. So the set stores only 8 bytes
 * of hash for each, in an array of *places*. Very rarely it takes one key for another (common/hash_set.h).
 */
#include "common/hash_set.h"

#include <stdlib.h>

#include "common/hash.h"

#define PLACES_FIRST 1024

static uint64_t
hash_of(Slice key)
{
	return hash64(key.data, key.len, 0) | UINT64_C(1) << 63;
}

static uint64_t *
place_of(const HashSet *set, uint64_t hash)
{
	size_t mask = set->places - 1, i = hash & mask;

	while (set->place[i] != 0 && set->place[i] != hash)
		i = (i + 1) & mask;
	return &set->place[i];
}

static Status
grow(HashSet *set)
{
	HashSet larger = { .places = set->places > 0 ? 2 * set->places : PLACES_FIRST, .n = set->n };

	larger.place = calloc(larger.places, sizeof *larger.place);
	if (larger.place == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the hashes of %zu keys", set->n);
	for (size_t i = 0; i < set->places; i++)
		if (set->place[i] != 0)
			*place_of(&larger, set->place[i]) = set->place[i];
	free(set->place);
	*set = larger;
	return ST_OK;
}

Status
hash_set_add(HashSet *set, Slice key)
{
	uint64_t hash = hash_of(key), *place;

	if (set->n >= set->places / 4 * 3)
		KV_TRY(grow(set));
	place = place_of(set, hash);
	set->n += *place == 0;
	*place = hash;
	return ST_OK;
}

bool
hash_set_has(const HashSet *set, Slice key)
{
	return set->n > 0 && *place_of(set, hash_of(key)) != 0;
}

void
hash_set_prefetch(const HashSet *set, Slice key)
{
	if (set->places > 0)
		__builtin_prefetch(&set->place[hash_of(key) & (set->places - 1)]);
}

void
hash_set_free(HashSet *set)
{
	free(set->place);
	*set = (HashSet){ 0 };
}
