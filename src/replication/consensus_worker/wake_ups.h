/*
 * wake_ups.h - wake-ups that a busy cluster can do without. Consensus worker only.
 *
 * Waking a process for each sync and each commit costs CPU time. So a leader's consensus worker, the process that runs
 * Raft, is not woken for a sync that cannot commit anything, and a busy follower without readers gets the log in
 * batches.
 */
#ifndef CONSENSUS_WORKER_WAKE_UPS_H
#define CONSENSUS_WORKER_WAKE_UPS_H

#include "replication/raft.h"

/* Returns how many microseconds the log for a follower without readers may be held back. */
uint64_t wake_ups_delay_us(uint64_t heartbeat_us);
/* Decides whether this follower can do with late log. Call it in every iteration, after commit has moved. */
void wake_ups_tick(uint64_t us);
/*
 * These two functions set and read the flag RAFT_URGENT. Call the first for each outgoing Raft message, and the second
 * for each incoming one.
 */
void wake_ups_tell(RaftMsg *m);
void wake_ups_hear(const RaftMsg *m);
/* Call this last before the consensus worker sleeps. Returns when it has to wake up at the latest, in microseconds. */
uint64_t wake_ups_before_sleep(void);

#endif
