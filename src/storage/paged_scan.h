/*
 * paged_scan.h - what the store remembers between the pages of a scan (rule A10).
 */
#ifndef PAGED_SCAN_H
#define PAGED_SCAN_H

#include "storage/kvstore.h"

/*
 * The log time of the first write after the snapshot `at`. Keys that expire later may have been renewed since.
 * 0: there is no such write yet. REQUIRES no read.
 */
KV_CHECK Status paged_scan_time(Lsn at, uint64_t *time);
/* A page is read: keep its snapshot for snapshot_retention from now on. `time` comes from paged_scan_time(). */
void paged_scan_note(Lsn at, uint64_t time);
/* At most `time`. Compaction has to keep the entries that expire later. */
uint64_t paged_scans_expired_by(uint64_t time);

/* ---- read.c */
/* Entries that had expired by this log time are gone for the open read, whatever was written after its snapshot. */
uint64_t read_settled_time(const Snapshot *s);
/* The entry has expired during the paged scan to which the open read belongs. */
bool read_may_be_renewed(const Snapshot *s, const Entry *e);
/* The deadline that the key has now. NOT_FOUND: it is gone. */
KV_CHECK Status read_present_deadline(Snapshot *s, Slice key, uint64_t *expire_ms);

#endif
