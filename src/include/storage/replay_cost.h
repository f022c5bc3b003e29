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

/*
 * Asks for an early flush if the data is larger than memory and a start would replay the log slowly. The WAL writer
 * calls this in each step.
 */
void replay_cost_check(uint64_t now_ms);
/*
 * Flushes the memtables if the next start would replay the log slowly. REQUIRES that the WAL writer and the compaction
 * worker still run.
 */
void replay_cost_before_stop(void);

#endif
