/*
 * wake_ups.h - wake-ups that a busy cluster can do without. Consensus worker only.
 *
 * Waking a process for each sync and each commit costs CPU time. So a leader's consensus worker, the process that runs
 * Raft, is not woken for a sync that cannot commit anything, and a busy follower without readers applies the log in
 * batches. A *turn* is one iteration of the worker's event loop.
 */
#ifndef CONSENSUS_WORKER_WAKE_UPS_H
#define CONSENSUS_WORKER_WAKE_UPS_H

#include "replication/raft.h"

/* How long work may wait at a follower without readers. */
uint64_t wake_ups_delay_us(uint64_t heartbeat_us);
/* In each turn, after commit has moved. Returns when the next turn is due, in microseconds. */
uint64_t wake_ups_tick(uint64_t us);
/* For each message of Raft that leaves, and each that comes. */
void wake_ups_tell(RaftMsg *m);
void wake_ups_hear(const RaftMsg *m);
/* The last call before the worker sleeps. Returns when it has to wake up at the latest, in microseconds. */
uint64_t wake_ups_before_sleep(void);

#endif
