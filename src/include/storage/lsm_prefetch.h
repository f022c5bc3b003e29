/*
 * lsm_prefetch.h - the tables' part of a prefetch (storage/prefetch.h).
 *
 * Lookups of uncached keys would wait for the disk one after the other. lsm_prefetch() searches the table files for
 * each key as far as memory allows, and only starts the missing read. It repeats that in rounds, so the reads overlap.
 * A *pin* keeps the files from being removed meanwhile (ipc/epoch.h).
 */
#ifndef STORAGE_LSM_PREFETCH_H
#define STORAGE_LSM_PREFETCH_H

#include "storage/disk_ahead.h"
#include "storage/lsm.h"

/*
 * What a prefetch has to load for a key: its entry, its value too, or the start of a scan. A seek ignores the filters.
 */
typedef enum LsmNeed { LSM_NEED_ENTRY, LSM_NEED_VALUE, LSM_NEED_SEEK } LsmNeed;

typedef struct LsmWanted {
	Slice key;
	LsmNeed need;
	/* The disk read that was last started for this key. The caller zeroes it. */
	StartedRead started;
} LsmWanted;

/*
 * Loads the table blocks of `n` keys with overlapping disk reads, and overwrites the array. The caller has to keep `v`
 * and its files from being freed, as for lsm_get().
 */
void lsm_prefetch(const Version *v, LsmWanted *wanted, int n, uint64_t snapshot);

#endif
