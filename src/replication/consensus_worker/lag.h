/*
 * lag.h - how old is a position of the log? Consensus worker only.
 *
 * A follower's lag is reported as a time, but its acknowledgements name only log positions. So the worker samples where
 * the log ended at which time, and looks the position up in these samples.
 */
#ifndef REPLICATION_LAG_H
#define REPLICATION_LAG_H

#include <stdint.h>

#include "storage/wal.h"

/*
 * Records that the log ends at `end` at the monotonic time `us`. It may be called often, because samples that follow
 * too closely are skipped.
 */
void lag_record(Lsn end, uint64_t us);
/*
 * Returns how many milliseconds ago the log byte at `acked` was written, up to about eight hours. `acked` is below the
 * end of the log.
 */
uint64_t lag_ms(Lsn acked, uint64_t us);

#endif
