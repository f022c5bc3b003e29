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

/* The times measured for one peer. The consensus worker writes all fields. */
typedef struct PeerTimes {
	/* The member's id, or 0 if this entry is free. */
	_Atomic uint64_t id;
	_Atomic uint64_t down_ms;
	TimeCounts round_trips;
	/*
	 * The times of the last peer_times_see(), and of the newest answered message. Only the consensus worker reads them.
	 */
	uint64_t seen_ms, answered_us;
} PeerTimes;

size_t peer_times_shmem_size(void);
void peer_times_shmem_init(void *mem);
/*
 * Adds the time since the last call to the member's downtime if `down` is true. The consensus worker calls this
 * regularly for each other member.
 */
void peer_times_see(uint64_t id, bool down, uint64_t now_ms);
/*
 * Records the round trip of a message that was sent at sent_us. Only the member's first answer to it counts. The
 * consensus worker calls this.
 */
void peer_times_answered(uint64_t id, uint64_t sent_us, uint64_t now_us);
/* Returns the times of a member, or NULL if nothing is known of it. Any process may call this. */
const PeerTimes *peer_times_of(uint64_t id);

#endif
