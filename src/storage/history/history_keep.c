/*
 * history_keep.c - positions that history keeps beyond its limits (storage/history_keep.h).
 *
 * *History* is the old log and old versions that a node keeps, up to an age and a size. Keys that were deleted by
 * mistake can be restored from it, unless later writes push them out first. So a large deletion pins the log position
 * before it, and a restore pins the one that it reads. A pin is a system key with a TTL, so all nodes know it, and a
 * forgotten one ends by itself.
 *
 * Backends of the leader write the keys. The compaction worker of each node reads them.
 */
#include "storage/history_keep.h"

#include "common/big_endian.h"
#include "common/hash.h"
#include "common/kv_assert.h"
#include "common/process_local.h"
#include "history_internal.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "storage/kvstore.h"

#define PREFIX "\0hk"
#define PREFIX_END "\0hl"
#define PREFIX_SIZE (sizeof PREFIX - 1)
/* After the prefix come the position, big-endian, and the holder. */
#define KEY_SIZE (PREFIX_SIZE + 16)
#define READER_MS 300000
/* A deletion is large if it has at least 1/LARGE_PART of history_max_size. */
#define LARGE_PART 4
/* Deletions within this time share one key. */
#define SHARED_MS UINT64_C(1000)
/* How long the state before a large deletion is kept with history_retention = manual. */
#define DELETED_MS 600000

/* The holder of what is kept before a deletion. */
#define FOR_DELETION 0

static uint64_t
holder_of(Slice user)
{
	return hash64(user.data, user.len, 0) | 1;
}

static Slice
key_of(Lsn at, uint64_t holder, uint8_t room[KEY_SIZE])
{
	memcpy(room, PREFIX, PREFIX_SIZE);
	put_big(room + PREFIX_SIZE, at, sizeof at);
	put_big(room + PREFIX_SIZE + sizeof at, holder, sizeof holder);
	return slice_of(room, KEY_SIZE);
}

/* Logs a key that pins the position `at` for a holder. A ttl_ms of 0 deletes the key instead. */
static Status
insert(Lsn at, uint64_t holder, uint64_t ttl_ms)
{
	uint8_t room[KEY_SIZE];
	Op op = { .kind = OP_DELETE, .key = key_of(at, holder, room) };
	Lsn end;

	if (!history_begun() || kvstore_no_space())
		return ST_OK;
	if (ttl_ms != 0)
		op = (Op){ .kind = OP_PUT, .flags = OP_TTL, .key = op.key, .ttl_ms = ttl_ms };
	KV_TRY(kvstore_insert_op(wal_generation(), &op, &end));
	procslot_wake(PROC_WALWRITER);
	if (!wal_alone())
		procslot_wake(PROC_CONSENSUS);
	return ST_OK;
}

Status
history_keep(Snapshot *now, Lsn at, Slice user)
{
	Snapshot s = { .at = now->at, .log_time = now->log_time };
	uint8_t room[KEY_SIZE];
	Entry e;
	Status st = kvstore_peek(&s, key_of(at, holder_of(user), room), &e);

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (st != ST_OK && st != ST_NOT_FOUND)
		return st;
	if (st == ST_OK && e.expire_ms > kvstore_clock() + READER_MS - READER_MS / 10)
		return ST_OK;
	return insert(at, holder_of(user), READER_MS);
}

Status
history_let_go(Lsn at, Slice user)
{
	return insert(at, holder_of(user), 0);
}

Status
history_keep_deleted(uint64_t bytes)
{
	static PROCESS_LOCAL struct {
		Lsn at;
		uint64_t ms;
		uint32_t generation;
	} last;
	uint64_t ms = config.history_retention == CONFIG_WORD ? DELETED_MS : (uint64_t) config.history_retention;
	Lsn at = kvstore_applied() - 1;

	if (ms == 0 || bytes < (uint64_t) config.history_max_size / LARGE_PART)
		return ST_OK;
	if (last.at >= history_floor() && last.generation == wal_generation() &&
		clock_mono_ms() - last.ms < SHARED_MS)
		return ST_OK;
	KV_TRY(insert(at, FOR_DELETION, ms + 2 * SHARED_MS));
	last.at = at;
	last.ms = clock_mono_ms();
	last.generation = wal_generation();
	return ST_OK;
}

Status
history_lowest_kept(const Snapshot *now, Lsn from, uint64_t time, Lsn *lowest)
{
	Snapshot s = { .at = now->at, .log_time = time };
	uint8_t room[KEY_SIZE];
	Scan *scan;
	Entry e;
	Status st;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	KV_TRY(kvstore_scan_open(&s, key_of(from - 1, FOR_DELETION, room), slice_of(PREFIX_END, PREFIX_SIZE),
							 false, false, false, &scan));
	st = kvstore_scan_next(scan, &e);
	/* A scan that pauses has passed only keys that are gone. */
	if (st == ST_BUSY)
		e.key = kvstore_scan_last(scan);
	*lowest = UINT64_MAX;
	if ((st == ST_OK || st == ST_BUSY) && e.key.len == KEY_SIZE)
		*lowest = get_big(e.key.data + PREFIX_SIZE, sizeof *lowest);
	kvstore_scan_close(scan);
	return st == ST_NOT_FOUND || st == ST_BUSY ? ST_OK : st;
}
