/*
 * peer_times.h - how quickly the other members answer, and how long they were away. Shared memory, for /metrics.
 *
 * They show an operator a slow or unreliable node of the cluster. The consensus worker, the process that runs Raft,
 * measures them, but other processes answer the monitoring requests.
 */
#ifndef IPC_PEER_TIMES_H
#define IPC_PEER_TIMES_H

#include <stdbool.h>
#include <stddef.h>

#include "ipc/time_counts.h"

/* The consensus worker writes all fields. */
typedef struct PeerTimes {
	_Atomic uint64_t id; /* of the member; 0: free */
	_Atomic uint64_t down_ms;
	TimeCounts round_trips;
	uint64_t seen_ms, answered_us; /* only the consensus worker reads these */
} PeerTimes;

size_t peer_times_shmem_size(void);
void peer_times_shmem_init(void *mem);
/* Consensus worker, again and again for each other member. The time since the last call counts if it is down. */
void peer_times_see(uint64_t id, bool down, uint64_t now_ms);
/* Consensus worker: the member has answered a message that was sent at sent_us. Only the first answer counts. */
void peer_times_answered(uint64_t id, uint64_t sent_us, uint64_t now_us);
/* Any process. NULL: nothing is known of the member. */
const PeerTimes *peer_times_of(uint64_t id);

#endif
