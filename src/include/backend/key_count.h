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

/* Most readers wait so long for the reaper. That is enough for some millions of keys in memory. */
#define KEY_COUNT_WAIT_MS 500

typedef struct KeyCount {
	uint64_t keys, expiring;
	double ttls_ms; /* their sum */
} KeyCount;

size_t key_count_shmem_size(void);
KV_CHECK Status key_count_shmem_init(void *mem);

/*
 * REQUIRES no read, and that the caller has checked the permission. If the last count may be off by nearly a tenth, a
 * client that may sleep waits for the next one, until that has taken wait_ms. Without any count, the result is an
 * estimate that includes old versions. CORRUPT, IO_ERROR: the last walk has failed.
 */
KV_CHECK Status key_count_of(uint8_t space, int wait_ms, KeyCount *out);
/*
 * Before key_count_of(), with the same requirements, for a reader that wants the exact number. If keys may have
 * changed, it counts a database of up to SCAN_KEYS_MAX keys again. It does nothing if that takes wait_ms, or if the
 * share of the time is used up.
 */
KV_CHECK Status key_count_renew(uint8_t space, int wait_ms);
/* REQUIRES the read `s`. The last count, however old, or else that estimate. */
KV_CHECK Status key_count_last(Snapshot *s, uint8_t space, KeyCount *out);
/*
 * The keys of a range for which op_estimate() has given `sum`. The shard's own ranges add up to its count, whereas any
 * other range has entry_sum_keys(), but no more than the whole. It ends the client's read.
 */
KV_CHECK Status key_count_of_range(Client *c, const KeyRange *range, const EntrySum *sum, uint64_t *keys);

/* REQUIRES the read `s`. This shard's entries and bytes in a keyspace, by the summaries of tables and memtables. */
KV_CHECK Status key_count_estimate(Snapshot *s, uint8_t space, EntrySum *all);
/* The same for the bytes of all databases. */
KV_CHECK Status key_count_bytes(Snapshot *s, uint64_t *bytes);

/* ---- for the postmaster and the reaper */

bool key_count_is_wanted(void);
/* Count for a few milliseconds. It lowers *nap_us to 0 if more is to be done. */
KV_CHECK Status key_count_step(uint64_t *nap_us);

#endif
