/*
 * paged_scan.h - what the store remembers between the requests of a scan that is read page by page.
 *
 * All pages show one snapshot, but an idle client must not pin memory. So compaction keeps that snapshot's versions
 * only for snapshot_retention after each page, and for less if space is short. Keys still expire during the scan. One
 * whose TTL was renewed after the snapshot must not look expired, so it gets its present deadline (rule A10).
 */
#ifndef PAGED_SCAN_H
#define PAGED_SCAN_H

#include "storage/kvstore.h"

/*
 * Sets *time to the log time of the first write after the snapshot `at`, or to 0 if there is no such write yet. Keys
 * that expire later may have been renewed since the snapshot. Returns NOT_FOUND if this node cannot tell. REQUIRES that
 * no read is open.
 */
KV_CHECK Status paged_scan_time(Lsn at, uint64_t *time);
/*
 * Keeps a scan's snapshot for snapshot_retention from now on. Call this for each page. `time` comes from
 * paged_scan_time().
 */
void paged_scan_keep(Lsn at, uint64_t time);

/* ---- read.c */
bool read_is_later_page(void);
/* Returns a snapshot of the newest state that the open read can see. */
Snapshot read_present(const Snapshot *s);
/*
 * Returns SNAPSHOT_GONE if this deadline may have passed before the paged scan began. A key that is live now may then
 * be a new one, and not a renewal.
 */
KV_CHECK Status read_confirm_renewal(uint64_t deadline);
/* Returns true if the entry has expired during the paged scan to which the open read belongs. */
bool read_may_be_renewed(const Snapshot *s, const Entry *e);
/* Replaces *expire_ms, the key's deadline in the snapshot, by its present one. Returns NOT_FOUND if the key is gone. */
KV_CHECK Status read_present_deadline(Snapshot *s, Slice key, uint64_t *expire_ms);

#endif
