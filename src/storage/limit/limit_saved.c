/*
 * limit_saved.c - the sizes that a leader saves for the next one (doc/dev/formats-ops.md). The reaper runs it.
 *
 * Caches and quotas limit the bytes under a key prefix. Only the leader measures them, by a scan in its background
 * process, the *reaper*. Writers could stall during that scan after each election. So each size is stored in a system
 * key, and stored again when it has drifted far enough.
 *
 * A saved size is only an estimate: its keys may have expired since. So a write that does not fit by it waits for the
 * new scan, and is refused by the estimate only if that scan takes long (rule Z8).
 */
#include "limit_saved.h"

#include "common/kv_assert.h"
#include "limit_internal.h"
#include "storage/kvstore.h"

#define SAVED_BYTES 40
/* A size is saved again when it has changed by 1/DRIFT_PART, plus DRIFT_BYTES. */
#define DRIFT_PART 64
#define DRIFT_BYTES 1024
/* A quota's size is also saved again when it has changed by 1/ROOM_PART of its distance from the limit. */
#define ROOM_PART 8

Status
saved_size_table_version(Snapshot *s, uint64_t *out)
{
	Entry e;
	Status st = kvstore_peek(s, size_limits_key(), &e);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	*out = st == ST_OK ? e.version : 0;
	return st == ST_NOT_FOUND || st == ST_CORRUPT ? ST_OK : st;
}

Status
saved_size_read(Snapshot *s, uint8_t slot, SavedSize *out)
{
	const uint8_t key[] = { KEYSPACE_SYSTEM, SAVED_SIZE_TAG, slot };
	Entry e;
	Status st = kvstore_get(s, slice_of(key, sizeof key), &e);

	*out = (SavedSize){ 0 };
	if (st == ST_OK && e.value.len == SAVED_BYTES) {
		const uint8_t *p = e.value.data;

		*out = (SavedSize){ get_u64(p), get_u64(p + 8), get_u64(p + 16), get_u64(p + 24), get_u64(p + 32) };
	}
	return st == ST_NOT_FOUND || st == ST_CORRUPT ? ST_OK : st;
}

Status
saved_size_encode(const SavedSize *size, uint8_t slot, Buf *body)
{
	const uint8_t key[] = { KEYSPACE_SYSTEM, SAVED_SIZE_TAG, slot };
	uint8_t value[SAVED_BYTES];
	Op put = { .kind = OP_PUT, .key = slice_of(key, sizeof key) };

	put_u64(value, size->table_version);
	put_u64(value + 8, size->ranges);
	put_u64(value + 16, size->bytes);
	put_u64(value + 24, size->keys);
	put_u64(value + 32, size->lowest);
	put.value = slice_of(value, sizeof value);
	return op_encode(body, &put);
}

static uint64_t
distance(uint64_t a, uint64_t b)
{
	return a > b ? a - b : b - a;
}

bool
saved_size_is_stale(const SavedSize *saved, const SavedSize *now, uint64_t quota)
{
	uint64_t drift = distance(saved->bytes, now->bytes);

	return saved->table_version != now->table_version || saved->ranges != now->ranges ||
		   drift > now->bytes / DRIFT_PART + DRIFT_BYTES || drift > distance(now->bytes, quota) / ROOM_PART;
}
