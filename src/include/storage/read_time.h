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
 * The log time at which the operation at `version` was applied. `before` is a moment before its record was inserted.
 * REQUIRES a read that sees the operation.
 */
KV_CHECK Status read_time_of_write(const Snapshot *s, HistoryNow before, Lsn version, uint64_t *time);
/*
 * For the compactor, whose tables end at position `flushed` and log time `time`. Returns a log time, at most that one,
 * that every open read has reached. Entries that expire later must be kept.
 */
uint64_t read_time_reached(Lsn flushed, uint64_t time);

/*
 * kvstore_begin_read_at() for a later page of a client's scan. If an entry has expired since the snapshot, but its key
 * is live now, scans, kvstore_get() and kvstore_peek() return that entry with the key's present deadline.
 */
KV_CHECK Status read_begin_page(Snapshot *s, uint64_t now, Lsn at);
/* A client may continue this read with further pages. Notes its log time, which history may not keep until then. */
void read_note_first_page(const Snapshot *s);
/* Entries that had expired by this log time are gone for the open read, whatever was written after its snapshot. */
uint64_t read_settled_time(const Snapshot *s);
/*
 * If the deadline of a field has passed during a paged scan, this replaces it by the field's present one, or by 0 for
 * none. NOT_FOUND: it has not passed then, or the field was not renewed. field NULL stands for any field of the hash.
 */
KV_CHECK Status hash_renewed_deadline(const Snapshot *s, Slice key, const Slice *field, uint64_t *deadline);

#endif
