/*
 * limit_saved.h - the sizes of caches and quotas that a leader saves for its successor.
 *
 * Caches and quotas limit the bytes under a key prefix. Their sizes are in the leader's memory, so a new leader has to
 * measure each again by a scan. Meanwhile it admits writes by the saved size, so that an election does not stall
 * writers. There is one system key for each limit's slot (SizeLimit.slot).
 */
#ifndef STORAGE_LIMIT_SAVED_H
#define STORAGE_LIMIT_SAVED_H

#include "storage/kvstore.h"

/* The second byte of the system keys that store saved sizes. */
#define SAVED_SIZE_TAG 'Z'

typedef struct SavedSize {
	/* The saved size is valid only with this version of the table of limits, and with this LimitScope.ranges. */
	uint64_t table_version, ranges;
	uint64_t bytes, keys;
	/* The saved value of LimitCounters.lowest. */
	uint64_t lowest;
} SavedSize;

/*
 * Read the version of the table of limits, and the saved size of the limit in the slot `slot`. Both give zeros if the
 * key is absent or damaged, so that the limit is scanned. REQUIRES an open read.
 */
KV_CHECK Status saved_size_table_version(Snapshot *s, uint64_t *out);
KV_CHECK Status saved_size_read(Snapshot *s, uint8_t slot, SavedSize *out);
/* Appends the operation that saves the size of the limit in the slot `slot`. */
KV_CHECK Status saved_size_encode(const SavedSize *size, uint8_t slot, Buf *body);
/*
 * Returns true if `now` differs enough from `saved` to be saved. `quota` is the limit in bytes, or UINT64_MAX for a
 * cache.
 */
bool saved_size_is_stale(const SavedSize *saved, const SavedSize *now, uint64_t quota);

#endif
