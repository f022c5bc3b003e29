/*
 * live_bytes.c - estimates the size of the live data in a range of keys (storage/live_bytes.h).
 *
 * Dividing data among shards needs the sizes of ranges. The engine's quick estimate includes old versions and deleted
 * keys, and a busy queue has little else. An exact count would read the whole range. So this file scans backwards
 * over at most LIVE_KEYS live keys, which is exact for a small range. It estimates only the remainder, and scales
 * that estimate down for the deletions in it.
 */
#include "storage/live_bytes.h"

#include "kvstore_internal.h"

#define LIVE_KEYS 256 /* The scan ends after this many live keys. */

Status
kvstore_live_bytes(Snapshot *s, Slice start, Slice end, uint64_t *bytes)
{
	EntrySum rest = { 0 };
	Status st = ST_OK;
	uint32_t cuts;
	Scan *scan;
	Entry e;

	KV_TRY(kvstore_scan_open(s, start, end, false, true, false, &scan));
	kvstore_scan_keys_only(scan);
	scan_bound(scan, 0, 0);
	for (int i = 0; i < LIVE_KEYS && (st = kvstore_scan_next(scan, &e)) == ST_OK; i++)
		*bytes += e.key.len - 1 + e.value.len;
	if (st == ST_OK || st == ST_BUSY)
		st = kvstore_estimate(start, kvstore_scan_last(scan), false, &rest, &cuts);
	kvstore_scan_close(scan);
	if (rest.entries > rest.tombstones)
		*bytes += (uint64_t) ((double) rest.bytes * (double) entry_sum_keys(&rest) /
							  (double) (rest.entries - rest.tombstones));
	return st == ST_NOT_FOUND ? ST_OK : st;
}
