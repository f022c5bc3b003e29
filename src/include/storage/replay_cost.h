/*
 * replay_cost.h - flushes that keep the next start short.
 *
 * A start applies the unflushed log again, and so repeats the lookups of its deletions and conditional writes, with a
 * cold cache. Replay is *costly* if those could read more than 1 % of the bytes of the LSM tree's tables. Flushing the
 * memtable before it is full avoids that, because log that is in tables is not replayed.
 */
#ifndef STORAGE_REPLAY_COST_H
#define STORAGE_REPLAY_COST_H

#include <stdint.h>

/* Each step of the WAL writer. If the data is larger than memory, it asks for a flush when replay is costly. */
void replay_cost_check(uint64_t now_ms);
/* Flushes if replay is costly. REQUIRES that the WAL writer and the compaction worker still run. */
void replay_cost_before_stop(void);

#endif
