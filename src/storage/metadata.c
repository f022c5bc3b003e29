/*
 * metadata.c - refuses writes before metadata_size is used up, as space/ does for the disk (storage/metadata.h).
 *
 * The list of table files lives in shared memory of a fixed size, the setting metadata_size. If that were full, no new
 * table could be written, not even one with the deletions that would free it.
 *
 * The last eighth is a reserve for flushing deletions and for compacting them. A full disk also makes the node discard
 * old versions and old log early, but this shortage does not.
 */
#include "storage/metadata.h"

#include "common/elog.h"
#include "ipc/shheap.h"
#include "kvstore_internal.h"

/*
 * Writes are refused once FULL_FROM sixteenths of metadata_size are used, and accepted again below FULL_UNTIL
 * sixteenths.
 */
#define FULL_FROM 14
#define FULL_UNTIL 13

static void
set_room(MetadataRoom room)
{
	if ((atomic_exchange(&kvs->metadata, room) == METADATA_FREE) == (room == METADATA_FREE))
		return;
	if (room == METADATA_FREE)
		elog(LOG_LEVEL_LOG, "metadata_size has room again: writes go on");
	else
		elog(LOG_LEVEL_WARNING,
			 "metadata_size is full, so writes are refused: raise it and restart this node");
}

void
metadata_check(void)
{
	MetadataRoom was = (MetadataRoom) atomic_load(&kvs->metadata);
	size_t most = shheap_total() / 16 * (was == METADATA_FREE ? FULL_FROM : FULL_UNTIL);

	if (was != METADATA_STOPS_FLUSH)
		set_room(shheap_used() >= most ? METADATA_IN_RESERVE : METADATA_FREE);
}

void
metadata_after_flush(bool had_room)
{
	if (!had_room)
		set_room(METADATA_STOPS_FLUSH);
	else if (kvstore_metadata_is_full())
		set_room(METADATA_IN_RESERVE);
}

bool
metadata_stops_deletions(void)
{
	const Throttle *t = &kvs->throttle;

	return atomic_load(&kvs->metadata) == METADATA_STOPS_FLUSH && atomic_load(&t->free_memtables) == 0 &&
		   atomic_load(&t->room_end) < wal_reserved() + (uint64_t) config.memtable_size / 2;
}

bool
kvstore_metadata_is_full(void)
{
	return atomic_load_explicit(&kvs->metadata, memory_order_relaxed) != METADATA_FREE;
}

void
kvstore_load_deadlines(void)
{
	if (lsm_load_deadlines() != ST_OK)
		elog(LOG_LEVEL_LOG, "reading expiry times from the tables instead: %s", status_detail());
}

void
kvstore_save_deadlines(void)
{
	if (!kvstore_no_space() && lsm_save_deadlines() != ST_OK)
		elog(LOG_LEVEL_WARNING, "cannot save expiry times, so the next start reads more: %s",
			 status_detail());
}
