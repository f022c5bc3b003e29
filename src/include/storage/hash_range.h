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

/* Keys that share this many first bytes are always in the same range. */
#define HASH_BOUND_MAX 256
#define HASH_ALL UINT64_MAX

/* The bound of a range that is hashed. An empty start means the first key, and an empty end lies after the last key. */
typedef struct HashBound {
	uint32_t len;
	uint8_t key[HASH_BOUND_MAX];
} HashBound;

typedef struct HashCursor {
	HashBound at;
	/* The hash and the number of all entries before `at`. */
	uint64_t hash, entries;
} HashCursor;

static inline bool
hash_bound_eq(const HashBound *a, const HashBound *b)
{
	return slice_eq(slice_of(a->key, a->len), slice_of(b->key, b->len));
}

/*
 * Hashes the next range of keys as kvstore_content_hash() does. The cursor advances over about `bytes` of entries, and
 * over at least one entry.
 */
KV_CHECK Status kvstore_hash_range(Lsn lsn, uint64_t log_time, uint64_t bytes, Status (*between)(void *arg),
								   void *arg, HashCursor *cursor);

#endif
