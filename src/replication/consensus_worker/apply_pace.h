/*
 * apply_pace.h - limits the backlog that a new leader has to apply before it can serve. Consensus worker only.
 *
 * A follower can store log faster than it applies it, and a failover would wait for that backlog. So a follower that
 * lags because of disk reads acknowledges the log more slowly. That slows the writers if no majority keeps up.
 */
#ifndef REPLICATION_APPLY_PACE_H
#define REPLICATION_APPLY_PACE_H

#include "storage/wal.h"

/*
 * Returns how much of the log that is durable up to `durable` Raft may acknowledge now. That is less if this follower
 * lags in applying.
 */
Lsn apply_pace_durable(Lsn durable);
/*
 * Hands the lead to a node without a known health problem if this node is a new leader that is far behind in applying
 * the log because of disk reads. It does so at most once a minute.
 */
void apply_pace_tick(uint64_t us);

#endif
