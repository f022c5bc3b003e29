/*
 * limit_saved.h - the sizes of caches and quotas that a leader saves for its successor.
 *
 * Caches and quotas limit the bytes under a key prefix. Their sizes are in the leader's memory, so a new leader has to
 * measure each again by a scan. Meanwhile it admits writes by the saved size, so that an election does not stall
 * writers. There is one system key for each limit's slot (SizeLimit.place).
 */
#ifndef STORAGE_LIMIT_SAVED_H
#define STORAGE_LIMIT_SAVED_H

#include "storage/kvstore.h"

/* The second byte of these keys. */
#define SAVED_SIZE_TAG 'Z'

typedef struct SavedSize {
	/* The size is valid only with this table of limits, and these LimitScope.ranges. */
	uint64_t table_version, ranges;
	uint64_t bytes, keys;
	uint64_t lowest; /* LimitFigures.lowest */
} SavedSize;

static inline bool
is_saved_size_key(Slice key)
{
	return key.len == 3 && key.data[0] == KEYSPACE_SYSTEM && key.data[1] == SAVED_SIZE_TAG;
}

/* Within a read. Both give zeros for a key that is absent or damaged, so the limit is scanned. */
KV_CHECK Status saved_size_table_version(Snapshot *s, uint64_t *out);
KV_CHECK Status saved_size_read(Snapshot *s, uint8_t place, SavedSize *out);
/* Appends one operation. */
KV_CHECK Status saved_size_encode(const SavedSize *size, uint8_t place, Buf *body);
/* Should `now` be saved? quota: UINT64_MAX for a cache. */
bool saved_size_is_stale(const SavedSize *saved, const SavedSize *now, uint64_t quota);

#endif
