/*
 * apply_pace.h - keeps short what a new leader has to apply before it can serve. Consensus worker only.
 *
 * A follower can store log faster than it applies it, and a failover would wait for that backlog. So a follower that
 * lags because of disk reads acknowledges the log more slowly. That slows the writers if no majority keeps up.
 */
#ifndef REPLICATION_APPLY_PACE_H
#define REPLICATION_APPLY_PACE_H

#include "storage/wal.h"

/* The log is durable up to here. Returns how much of that Raft may know now, and so acknowledge. */
Lsn apply_pace_durable(Lsn durable);
/* A new leader that is far behind in applying lets another node lead. */
void apply_pace_tick(uint64_t us);

#endif
