/*
 * apply_prefetch.h - apply looks ahead in the log, so that the disk reads of many operations overlap.
 *
 * Log records are applied one at a time, under the lock APPLY. An increment or a conditional write has to read its key,
 * so each uncached key would stall all later writes. The committed log already names the next keys, so their reads can
 * start early.
 */
#ifndef STORAGE_APPLY_PREFETCH_H
#define STORAGE_APPLY_PREFETCH_H

#include "storage/wal.h"

/*
 * Prefetches the keys that the next committed operations will read. `ops` is the rest of the record that is being
 * applied, which ends at `next`. REQUIRES APPLY and a pin.
 */
void apply_prefetch(Slice ops, Lsn next);
/* Updates kvstore_apply_cold_ms() after a piece of the log was applied and published. REQUIRES APPLY. */
void apply_record_progress(void);

#endif
