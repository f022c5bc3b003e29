/*
 * key_count.h - how many keys this shard has in each database, for statistics.
 *
 * A running counter would cost each SET a read, and would miss expiry, which writes nothing. So the keys are counted by
 * a scan (*walk*), and the last count is cached in shared memory. If a small database has changed since, the process
 * that asks (the *reader*) scans it again. A large one is scanned on request by a background process, the *reaper*,
 * with 1 % of its time in the long run, so its count may be out of date. Redis' INFO scans a database of medium size by
 * itself, within the same budget of time.
 */
#ifndef BACKEND_KEY_COUNT_H
#define BACKEND_KEY_COUNT_H

#include "backend/ops.h"

/* How long most callers wait for the reaper's count. That is enough for some millions of keys in memory. */
#define KEY_COUNT_WAIT_MS 500

typedef struct KeyCount {
	uint64_t keys, expiring;
	/* The sum of the TTLs of the expiring keys. */
	double ttls_ms;
} KeyCount;

size_t key_count_shmem_size(void);
KV_CHECK Status key_count_shmem_init(void *mem);

/*
 * Gets the number of keys in a keyspace. If the last count may be off by nearly a tenth, a client that may sleep waits
 * for the next count, until that has taken wait_ms. Without any count, the result is an estimate that includes old
 * versions. Returns CORRUPT or IO_ERROR if the last scan has failed. REQUIRES that no read is open, and that the caller
 * has checked the permission.
 */
KV_CHECK Status key_count_of(uint8_t space, int wait_ms, KeyCount *out);
/*
 * Call this before key_count_of(), with the same requirements, to get an exact number. If keys may have changed, it
 * counts a database of up to SCAN_KEYS_MAX keys again. It does nothing for a pooled client, for a small database, which
 * key_count_of() counts by itself, if the count would take wait_ms, or if the time budget for counting is used up.
 */
KV_CHECK Status key_count_renew(uint8_t space, int wait_ms);
/*
 * Gets the last count of a keyspace, however old, or an estimate if there is none. After a range deletion, an estimate
 * may replace the count, too. REQUIRES that the read `s` is open.
 */
KV_CHECK Status key_count_last(Snapshot *s, uint8_t space, KeyCount *out);
/*
 * Estimates the keys of a range for which op_estimate() has given `sum`. The results for the shard's own ranges add up
 * to its count. Any other range gets entry_sum_keys(), but no more than that count can have grown to. With only a few
 * thousand entries, or for a client that may not read all keys, the result is just entry_sum_keys(). This ends the
 * client's read.
 */
KV_CHECK Status key_count_of_range(Client *c, const KeyRange *range, const EntrySum *sum, uint64_t *keys);

/*
 * Estimates this shard's entries and bytes in a keyspace from the summaries of tables and memtables. REQUIRES that the
 * read `s` is open.
 */
KV_CHECK Status key_count_estimate(Snapshot *s, uint8_t space, EntrySum *all);
/* Like key_count_estimate(), but adds up the bytes of all databases. */
KV_CHECK Status key_count_bytes(Snapshot *s, uint64_t *bytes);

/* ---- for the postmaster and the reaper */

bool key_count_is_wanted(void);
/* Counts keys for a few milliseconds. Sets *nap_us to 0 if there was work, so that the reaper calls again at once. */
KV_CHECK Status key_count_step(uint64_t *nap_us);

#endif
