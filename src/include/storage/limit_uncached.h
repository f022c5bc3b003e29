/*
 * limit_uncached.h - how much of a range deletion lies outside of caches, where keys are placed by hash slot.
 *
 * A large deletion pins history, so that it can be undone. The keys of a cache are not worth that disk space (rule
 * Z5), so only the other bytes count.
 */
#ifndef STORAGE_LIMIT_UNCACHED_H
#define STORAGE_LIMIT_UNCACHED_H

#include "storage/kvstore.h"

/* Do all keys of [start, end), as clients name them, belong to caches? */
bool limit_range_is_cached(uint8_t space, Slice start, Slice end);
/* Within a read: the bytes of the internal keys of [first, last) outside of caches. BUSY: too much to count. */
KV_CHECK Status limit_count_uncached(Slice first, Slice last, uint64_t *bytes);

#endif
