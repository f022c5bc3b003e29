/*
 * ttl_stats.c - how many keys have expired. Any backend, within a read.
 *
 * INFO reports this number, as in Redis. But nothing happens when a key expires (rule F3): reads just stop seeing it.
 * So a backend that wants the number looks for the deadlines that have passed since the last look. It scans a small
 * store, and estimates for a large one. Compaction counts the keys that it removes before a backend has looked.
 */
#include "common/kv_assert.h"
#include "common/process_local.h"
#include "ipc/logclock.h"
#include "ipc/nodestate.h"
#include "ipc/scaled_bound.h"
#include "kvstore_internal.h"
#include "storage/kvstore.h"
#include "storage/usage.h"

#define WALKED_MAX scaled_bound(20000) /* Scanning this many keys takes a few ms. More are estimated. */
/* After a count over more than FEW_ENTRIES, the next one waits for LOOK_MS, or for LOOK_BYTES of log. */
#define FEW_ENTRIES 1024
#define LOOK_MS 100
#define LOOK_BYTES 262144

/* What this process remembers of its last count of expired keys. */
static PROCESS_LOCAL struct {
	Lsn at; /* The snapshot of that count, or 0 if it found few entries. */
	/* The entry_sum_keys() at which a scan last gave up, or 0 if none has. */
	uint64_t too_many;
} last_look;

/* Estimates the entries of the keyspaces [first, last] as they will be at this log time. */
static Status
estimate_at(uint8_t first, uint8_t last, uint64_t time, EntrySum *sum)
{
	uint8_t end = (uint8_t) (last + 1);
	uint32_t cuts;

	return estimate_in(read_superversion(), slice_of(&first, 1), slice_of(&end, 1), false, time, sum, &cuts);
}

static uint64_t
less(uint64_t a, uint64_t b)
{
	return a > b ? a - b : 0;
}

/*
 * Adds the keys that expired between the log times `since` and `now` to *n, by a scan. Returns BUSY if there are too
 * many keys to scan.
 */
static Status
walk_expired(Snapshot s, uint64_t since, uint64_t now, uint64_t *n)
{
	static const uint8_t first = KEYSPACE_USER, end = KEYSPACE_LAST + 1;
	uint32_t walked = 0;
	Status st;
	Scan *scan;
	Entry e;

	s.log_time = since;
	s.now = 0;
	s.past = true;
	KV_TRY(kvstore_scan_open(&s, slice_of(&first, 1), slice_of(&end, 1), false, false, false, &scan));
	kvstore_scan_keys_only(scan);
	while ((st = ++walked > WALKED_MAX ? ST_BUSY : kvstore_scan_next(scan, &e)) == ST_OK)
		*n += e.expire_ms != 0 && e.expire_ms <= now;
	kvstore_scan_close(scan);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
kvstore_count_expired(const Snapshot *s)
{
	uint64_t until = lsm_expired_until(), now = kvstore_clock(), n = 0;
	uint64_t since = until != 0 ? until : logclock_from_wall(nodestate()->started_ms);
	EntrySum before, after;
	Status st = ST_BUSY;

	KV_DEBUG_ASSERT(kvstore_is_reading());
	if (now <= since || (last_look.at != 0 && now < since + LOOK_MS && s->at < last_look.at + LOOK_BYTES))
		return ST_OK;
	KV_TRY(estimate_at(KEYSPACE_USER, KEYSPACE_LAST, since, &before));
	last_look.at = before.entries > FEW_ENTRIES ? s->at : 0;
	if (before.entries <= SCAN_KEYS_MAX &&
		(last_look.too_many == 0 || entry_sum_keys(&before) < last_look.too_many / 2)) {
		st = walk_expired(*s, since, now, &n);
		last_look.too_many = st == ST_BUSY ? entry_sum_keys(&before) : 0;
	}
	if (st == ST_BUSY) {
		st = estimate_at(KEYSPACE_USER, KEYSPACE_LAST, now, &after);
		n = less(after.expired, before.expired);
	}
	if (st == ST_OK)
		lsm_add_expired(until, now, n);
	return st;
}

uint64_t
kvstore_expired_keys(void)
{
	return lsm_expired_keys();
}
