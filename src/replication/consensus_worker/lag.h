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

/* The log ends here now, at `us` (monotonic). Often: what is too early is left out. */
void lag_note(Lsn end, uint64_t us);
/* Age of the oldest byte at or above `acked`, a position below the end of the log; eight hours at most. */
uint64_t lag_ms(Lsn acked, uint64_t us);

#endif
