/*
 * tidy_extract.h - has extracts made after a mass deletion or expiry, for the compaction worker.
 *
 * An *extract* is a copy of the live entries of a range in which most keys are dead (lsm/extract.c). It keeps scans
 * cheap until history lets a compaction remove those keys.
 */
#ifndef STORAGE_TIDY_EXTRACT_H
#define STORAGE_TIDY_EXTRACT_H

#include "storage/lsm.h"

/* Sets *is_due if tidy_extract_step() has work now. It may ask for a flush. */
KV_CHECK Status tidy_extract_is_due(bool *is_due);
/* Does one step of that work. *out is the new Version, or NULL if there is none. It fails as lsm_compact() does. */
KV_CHECK Status tidy_extract_step(LsmCompactOptions opt, Version **out);

#endif
