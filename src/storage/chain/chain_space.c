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
 * log arrives. Log that is kept for absent members counts as free, because it is released when the space is needed.
 *
 * Another program can fill the disk after the last check. So the writer allocates a file of the size that the chain
 * still needs, before it inserts the last record, and a follower does so at the first one. The file is removed when
 * that space is needed (rule V9).
 */
#include "common/elog.h"
#include "common/integer.h"
#include "ipc/lwlock.h"
#include "kvstore_internal.h"
#include "port/fs.h"
#include "port/fs_allocate.h"

#define RESERVED_FILE "kvd.reserved"
/*
 * A reservation is larger by 1/OVERHEAD_PART plus OVERHEAD_LEAST, because tables also have indexes and filters, and the
 * manifest grows.
 */
#define OVERHEAD_PART 8
#define OVERHEAD_LEAST (UINT64_C(1) << 20)

Lsn
chain_written_out(void)
{
	return max_u64(atomic_load(&kvs->flushed), kvs->chain.stage != CHAIN_NONE ? kvs->chain.spilled : 0);
}

void
chain_set_followers_room(ChainRoom room)
{
	/* Every writer reads this cache line, so it is written only for a change. */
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
chain_check_own_space(Lsn end, uint64_t extra, bool spares_reserve)
{
	int64_t rooms[ROOM_KINDS];

	KV_TRY(space_measure_rooms(rooms));
	return check_room((uint64_t) rooms[ROOM_LARGE_WRITE], end,
					  extra + (spares_reserve ? (uint64_t) rooms[ROOM_ONLY_DELETIONS] : 0),
					  "the data directory's file system");
}

Status
chain_check_followers_space(Lsn end, uint64_t extra, bool only_deletes)
{
	uint64_t room = only_deletes ? kvs->chain.followers_room : kvs->chain.followers_room_for_writes;

	return room != 0 ? check_room(room, end, extra, "a follower's disk (see space.free in kvctl stats)")
					 : ST_OK;
}

/* ---- the reserved space */

static Status
remove_reserved(void)
{
	Status st = fs_unlink(RESERVED_FILE);

	return st == ST_NOT_FOUND ? ST_OK : st;
}

bool
chain_release_space(void)
{
	uint64_t bytes = kvs->chain.reserved;

	if (bytes == 0)
		return false;
	if (remove_reserved() != ST_OK)
		elog(LOG_LEVEL_WARNING, "cannot release the space of a large write, the next start does: %s",
			 status_detail());
	atomic_compare_exchange_strong(&kvs->chain.reserved, &bytes, 0);
	return true;
}

Status
chain_release_space_at_start(void)
{
	return fs_is_file(RESERVED_FILE) ? remove_reserved() : ST_OK;
}

Status
chain_reserve_space(ChainSpan span, uint64_t extra)
{
	uint64_t log = span.end - min_u64(span.end, wal_written());
	uint64_t needed = log + span.end - min_u64(span.end, chain_written_out()) + extra, left, bytes, taken;
	Status st;

	/* The WAL writer may not have seen the end of the last chain yet. */
	(void) chain_release_space();
	kvs->chain.reserved_for = span.start;
	KV_TRY(fs_free_space(".", &left));
	/* What is missing is held by a table that is being written, or by log that is about to be released. */
	bytes = min_u64(left, needed + needed / OVERHEAD_PART + OVERHEAD_LEAST);
	kvs->chain.reserved = bytes;
	st = fs_allocate(RESERVED_FILE, bytes, &taken);
	/*
	 * Only what the file has really taken counts as free for the chain. A process that has released the space meanwhile
	 * may have done so before the file existed.
	 */
	if (st != ST_OK || taken == 0 || !atomic_compare_exchange_strong(&kvs->chain.reserved, &bytes, taken)) {
		kvs->chain.reserved = 0;
		KV_TRY(remove_reserved());
	}
	/* The node's own flush may have taken some of the space. So a failure counts only if the chain no longer fits. */
	return st == ST_NO_SPACE ? chain_check_own_space(span.end, extra, false) : st;
}

/*
 * Reserves disk space for an open chain at a follower. A follower cannot refuse a chain, so it takes the space, or what
 * there is of it, when it meets the first record.
 */
static void
reserve_on_follower(void)
{
	ChainSpan span;
	bool is_open;

	if (kvs->chain.stage != CHAIN_OPEN || kvs->chain.reserved_for >= kvstore_applied() || wal_alone() ||
		wal_generation_open(wal_generation()))
		return;
	lwlock_acquire(LWLOCK_APPLY, 0);
	is_open = kvs->chain.stage == CHAIN_OPEN;
	span = kvs->chain.span;
	lwlock_release(LWLOCK_APPLY, 0);
	if (is_open && chain_reserve_space(span, 0) != ST_OK)
		elog(LOG_LEVEL_WARNING, "cannot reserve the disk space for a large write: %s", status_detail());
}

void
chain_supervise_space(void)
{
	if (kvs->chain.reserved != 0 && (kvstore_applied() > kvs->chain.reserved_for || wal_out_of_space()))
		(void) chain_release_space();
	reserve_on_follower();
}
