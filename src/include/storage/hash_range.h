/*
 * hash_range.h - the hash of the contents, one range of keys at a time (rule C7).
 *
 * Replicas compare such hashes to find out whether their data differs. Each range is hashed as of one log position, so
 * old versions have to be kept only while that range is read.
 *
 * A range ends after a number of bytes of live entries, so equal replicas end it at the same key. Each range continues
 * the hash of the one before. If nothing is written meanwhile, the last one gives kvstore_content_hash().
 */
#ifndef STORAGE_HASH_RANGE_H
#define STORAGE_HASH_RANGE_H

#include "storage/wal.h"

#define HASH_BOUND_MAX 256 /* keys that share so many bytes are in one range */
#define HASH_ALL UINT64_MAX

/* Where a range begins. An empty bound is the first key as a start, and after the last key as an end. */
typedef struct HashBound {
	uint32_t len;
	uint8_t key[HASH_BOUND_MAX];
} HashBound;

typedef struct HashCursor {
	HashBound at;
	uint64_t hash, entries; /* of all before it */
} HashCursor;

static inline bool
hash_bound_eq(const HashBound *a, const HashBound *b)
{
	return slice_eq(slice_of(a->key, a->len), slice_of(b->key, b->len));
}

/* As kvstore_content_hash(): advance the cursor over about `bytes` of entries, and over one at least. */
KV_CHECK Status kvstore_hash_range(Lsn lsn, uint64_t log_time, uint64_t bytes, Status (*between)(void *arg),
								   void *arg, HashCursor *cursor);

#endif
