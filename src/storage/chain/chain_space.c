/*
 * chain_space.c - tells whether the disks can take a chain. Runs in a backend, the WAL writer and the consensus worker.
 *
 * A *chain* is an atomic write in several log records (storage/chain.h). Its log stays until all of its tables are
 * written, and no later deletion is applied before that. So if a committed chain filled the disk, deleting keys could
 * not free it. A chain that does not fit must therefore be refused before its last record.
 *
 * Each byte of log needs space twice: as log, and in a table. A node's *room* is its free bytes, plus the position up
 * to which its log is written, plus the position up to which that log is in tables. The log up to P then fits if
 * 2 * P <= room. Unlike free space, the room does not shrink by writing, so a follower's report stays true while more
 * log arrives.
 */
#include "common/config.h"
#include "common/integer.h"
#include "kvstore_internal.h"
#include "port/fs.h"

Lsn
chain_written_out(void)
{
	return max_u64(atomic_load(&kvs->flushed), kvs->chain.stage != CHAIN_NONE ? kvs->chain.spilled : 0);
}

static uint64_t
room_with(uint64_t left)
{
	return left + wal_written() + chain_written_out();
}

void
chain_note_free_space(uint64_t left)
{
	kvs->chain.own_room = room_with(left);
}

uint64_t
chain_own_room(void)
{
	return kvs->chain.own_room;
}

uint64_t
chain_own_reserve(void)
{
	return (uint64_t) config.disk_reserve / 2;
}

void
chain_set_followers_room(ChainRoom room)
{
	/* Every writer reads this cache line. */
	if (kvs->chain.followers_room != room.for_deletions)
		kvs->chain.followers_room = room.for_deletions;
	if (kvs->chain.followers_room_for_writes != room.for_writes)
		kvs->chain.followers_room_for_writes = room.for_writes;
}

static Status
check_room(uint64_t room, Lsn end, uint64_t extra, const char *where)
{
	uint64_t needed = 2 * end + extra;

	if (needed <= room)
		return ST_OK;
	return status_fail(ST_NO_SPACE,
					   "this write needs %llu MB more than are free on %s: nothing was changed. Free space "
					   "there, or change fewer keys at a time",
					   (unsigned long long) ((needed - room) >> 20) + 1, where);
}

Status
chain_check_own_space(Lsn end, uint64_t extra)
{
	uint64_t left;

	KV_TRY(fs_free_space(".", &left));
	return check_room(room_with(left), end, extra, "the data directory's file system");
}

Status
chain_check_followers_space(Lsn end, uint64_t extra, bool only_deletes)
{
	uint64_t room = only_deletes ? kvs->chain.followers_room : kvs->chain.followers_room_for_writes;

	return room != 0 ? check_room(room, end, extra, "a follower's disk (see space.free in kvctl stats)")
					 : ST_OK;
}
