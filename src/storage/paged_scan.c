/*
 * paged_scan.c - the table of paged scans, and the log time of their snapshots. Any process; no locks.
 *
 * A client reads a long scan in several requests (*pages*), all at one snapshot. Between them nothing pins that
 * snapshot, so this table tells compaction which old versions are still needed (rule A10). It also has a time from the
 * log for each snapshot. A key that expires after that time may have had its TTL renewed since, so a later page checks
 * that.
 *
 * A scan can lose its entry if the table is full, or in a race. Its snapshot is then kept for snapshot_retention from
 * the start of the scan, and not from its last page.
 */
#include "paged_scan.h"

#include "common/kv_assert.h"
#include "history/history_internal.h"
#include "kvstore_internal.h"
#include "port/clock.h"
#include "storage/kvstore.h"
#include "storage/read_time.h"

/* The search for the next write gives up after this many other records. */
#define RECORDS_MAX 1000

/*
 * Two processes may write one entry of the table at once. The checksum shows whether the entry's time belongs to its
 * snapshot.
 */
static uint64_t
checksum(Lsn at, uint64_t time)
{
	return at + time * UINT64_C(0x9e3779b97f4a7c15);
}

static uint64_t
recorded_time(ScanTime *t, Lsn at)
{
	uint64_t time = atomic_load(&t->time);

	return atomic_load(&t->checksum) == checksum(at, time) ? time : 0;
}

static void
store_time(ScanTime *t, Lsn at, uint64_t time)
{
	atomic_store(&t->time, time);
	atomic_store(&t->checksum, checksum(at, time));
}

void
read_remember_first_page(const Snapshot *s)
{
	ScanTime *t = &kvs->first_pages[s->at % SCAN_TIMES_KEPT];

	if (!s->past && !read_is_later_page() && recorded_time(t, s->at) == 0)
		store_time(t, s->at, s->log_time);
}

/* Returns the index of the table's entry that has this snapshot, or else of the one that was used least recently. */
static int
slot_for(Lsn at)
{
	int slot = 0;

	for (int i = 0; i < SCANS_KEPT; i++) {
		if (atomic_load(&kvs->scans[i].at) == at)
			return i;
		if (atomic_load(&kvs->scans[i].used_ms) < atomic_load(&kvs->scans[slot].used_ms))
			slot = i;
	}
	return slot;
}

void
paged_scan_keep(Lsn at, uint64_t time)
{
	int slot = slot_for(at);

	atomic_store(&kvs->scans[slot].used_ms, clock_mono_ms());
	atomic_store(&kvs->scans[slot].at, at);
	if (time != 0)
		store_time(&kvs->scans[slot].time, at, time);
}

static Status
find_next_write(const Snapshot *s, Lsn at, uint64_t *time)
{
	HistoryWalk w = { .until = s->at };
	HistoryPosition slot;
	WalRecord record;
	Status st;

	KV_TRY(history_locate(s, at, &slot));
	w.at = slot.record;
	w.time = slot.record_time;
	for (int i = 0; (st = history_walk_next(&w, &record)) == ST_OK; i++)
		if (record.header.kind == WAL_WRITE || i == RECORDS_MAX)
			break;
	history_walk_end(&w);
	*time = st == ST_OK ? w.time : 0;
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
paged_scan_time(Lsn at, uint64_t *time)
{
	Snapshot s;
	Status st;

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	*time = recorded_time(&kvs->scans[slot_for(at)].time, at);
	if (*time != 0 || at >= kvstore_applied() || !history_begun())
		return ST_OK;
	st = history_begin_read_before(&s, &at, UINT64_MAX);
	if (st == ST_SNAPSHOT_GONE) {
		*time = recorded_time(&kvs->first_pages[at % SCAN_TIMES_KEPT], at);
		return *time != 0 ? ST_OK : ST_NOT_FOUND;
	}
	KV_TRY(st);
	st = find_next_write(&s, at, time);
	history_end_read();
	return st;
}
