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
 * The log time of the first write after the snapshot `at`. Keys that expire later may have been renewed since.
 * 0: there is no such write yet. NOT_FOUND: this node cannot tell. REQUIRES no read.
 */
KV_CHECK Status paged_scan_time(Lsn at, uint64_t *time);
/* A page is read: keep its snapshot for snapshot_retention from now on. `time` comes from paged_scan_time(). */
void paged_scan_note(Lsn at, uint64_t time);

/* ---- read.c */
bool read_is_later_page(void);
/* The newest state that the open read can see. */
Snapshot read_present(const Snapshot *s);
/* SNAPSHOT_GONE: this deadline may have passed before the scan began, so what lives now may be no renewal. */
KV_CHECK Status read_confirm_renewal(uint64_t deadline);
/* The entry has expired during the paged scan to which the open read belongs. */
bool read_may_be_renewed(const Snapshot *s, const Entry *e);
/* Replaces the snapshot's deadline by the one that the key has now. NOT_FOUND: it is gone. */
KV_CHECK Status read_present_deadline(Snapshot *s, Slice key, uint64_t *expire_ms);

#endif
