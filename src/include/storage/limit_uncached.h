/*
 * limit_uncached.h - how much of a range deletion lies outside of caches, where keys are placed by hash slot.
 *
 * After a large deletion, the old versions are kept for longer, so that it can be undone. The keys of a *cache*, a
 * prefix whose keys may be evicted anyway, are not worth that space (rule Z5). So only the other bytes decide whether a
 * deletion is large. Hashing scatters a prefix over the slots, so a bounded scan counts them. If it gives up, the
 * caller uses the estimate of the whole range, with its caches.
 */
#ifndef STORAGE_LIMIT_UNCACHED_H
#define STORAGE_LIMIT_UNCACHED_H

#include "storage/kvstore.h"

/* Returns true if all keys of [start, end), as clients name them, belong to caches. */
bool limit_range_is_cached(uint8_t space, Slice start, Slice end);
/*
 * Sets *bytes to the size of the data in the internal key range [first, last) that belongs to no cache. Returns BUSY if
 * there is too much to count. REQUIRES an open read.
 */
KV_CHECK Status limit_count_uncached(Slice first, Slice last, uint64_t *bytes);

#endif
