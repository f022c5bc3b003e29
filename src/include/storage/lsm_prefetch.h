/*
 * lsm_prefetch.h - the tables' part of a prefetch (storage/prefetch.h).
 */
#ifndef STORAGE_LSM_PREFETCH_H
#define STORAGE_LSM_PREFETCH_H

#include "storage/disk_ahead.h"
#include "storage/lsm.h"

typedef struct LsmWanted {
	Slice key;
	bool with_value;
	StartedRead started; /* zeros at first */
} LsmWanted;

/* REQUIRES a pin. Overwrites the array. */
void lsm_prefetch(const Version *v, LsmWanted *wanted, int n, uint64_t snapshot);

#endif
