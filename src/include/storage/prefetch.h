/*
 * prefetch.h - reads the blocks of many keys at the same time, so that the lookups that follow do not wait in turn.
 *
 * A loop over keys asks before each lookup whether a prefetch is due, which costs nothing while the data is in memory:
 *
 *     if (prefetch_is_due()) {
 *         Prefetch p = { 0 };
 *
 *         for (size_t j = i; j < n && prefetch_add(&p, key[j], false); j++)
 *             ;
 *         kvstore_prefetch(&p, snapshot.at);
 *     }
 *
 * The first cold key after those makes the next prefetch due. A prefetch changes no result. It reports no failure,
 * because the lookup meets the same one.
 */
#ifndef STORAGE_PREFETCH_H
#define STORAGE_PREFETCH_H

#include "storage/kvstore.h"

#define PREFETCH_KEYS 256

typedef struct Prefetch {
	Buf keys;
	int n;
} Prefetch;

/* Has a read of this process waited for the disk since its last prefetch? */
bool prefetch_is_due(void);
/* Copies an internal key. with_value: for kvstore_get(), not only kvstore_peek(). False: p takes no further keys. */
bool prefetch_add(Prefetch *p, Slice key, bool with_value);
/* The same for all keys that applying these encoded operations will read. */
bool prefetch_add_ops(Prefetch *p, Slice ops);
/*
 * REQUIRES a read or a pin. Brings filters, index blocks and data of the versions below `at` into memory, and empties
 * p. Entries of earlier lookups stay valid.
 */
void kvstore_prefetch(Prefetch *p, Lsn at);

#endif
