/*
 * new_caches.h - the system key that counts how often keys of each database have become part of a cache.
 *
 * A *cache* is a key prefix with a size limit, whose keys may be evicted. `kvctl import` replays the commands of a
 * Redis server, and must know if a key could have been evicted meanwhile: a later RPUSH would silently make an
 * incomplete list. Polling the limits would miss a cache that was set and removed again, but two different counts show
 * it. The value has one u64 for each database.
 */
#ifndef STORAGE_NEW_CACHES_H
#define STORAGE_NEW_CACHES_H

#include "storage/op.h"

#define NEW_CACHES_KEY "\0caches"
#define NEW_CACHES_SIZE (sizeof(uint64_t) * (KEYSPACE_LAST - KEYSPACE_USER + 1))

static inline Slice
new_caches_key(void)
{
	return slice_of(NEW_CACHES_KEY, sizeof NEW_CACHES_KEY - 1);
}

#endif
