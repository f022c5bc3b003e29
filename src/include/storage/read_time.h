/*
 * read_time.h - finds the time by which a read decides whether keys have expired.
 *
 * That is *log time*, the running maximum of the time stamps in the log. A read uses one such time however long it
 * takes (rule T4). Otherwise it could report a key as expired although its TTL was renewed after the read's snapshot.
 */
#ifndef STORAGE_READ_TIME_H
#define STORAGE_READ_TIME_H

#include "storage/history.h"

/*
 * Sets *time to the log time at which the operation at `version` was applied. `before` is a history_now() from before
 * its record was inserted. REQUIRES a read that sees the operation.
 */
KV_CHECK Status read_time_of_write(const Snapshot *s, HistoryNow before, Lsn version, uint64_t *time);
/*
 * Returns a log time that every open read has reached, so compaction must keep the entries that expire later. The
 * tables end at the position `flushed` and the log time `time`, and the result is at most `time`.
 */
uint64_t read_time_reached(Lsn flushed, uint64_t time);

/*
 * Works like kvstore_begin_read_at(), for a later page of a client's scan. If an entry has expired since the snapshot,
 * but its key is live now, then scans, kvstore_get() and kvstore_peek() return that entry with the key's present
 * deadline.
 */
KV_CHECK Status read_begin_page(Snapshot *s, uint64_t now, Lsn at);
/*
 * Remembers the log time of a read that a client may continue with further pages, because history may not keep that
 * time until then.
 */
void read_remember_first_page(const Snapshot *s);
/*
 * Returns a log time such that entries which had expired by then are gone for the open read, whatever was written after
 * its snapshot.
 */
uint64_t read_settled_time(const Snapshot *s);
/*
 * If a hash field's *deadline has passed during a paged scan, replaces it by the field's present deadline, or by 0 if
 * it has none. Returns NOT_FOUND if the deadline did not pass during the scan, or the field was not renewed. A NULL
 * `field` stands for any field of the hash.
 */
KV_CHECK Status hash_renewed_deadline(const Snapshot *s, Slice key, const Slice *field, uint64_t *deadline);

#endif
