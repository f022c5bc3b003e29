/*
 * conflict_queue.h - makes processes run their transactions one after the other when these keep conflicting.
 *
 * A *pool backend* is one of the processes that serve many connections in an event loop. Transactions are optimistic,
 * and find a conflict only at their end, so on a hot key all these processes but one work in vain. After a conflict, a
 * pool backend therefore joins a queue in shared memory, and runs transactions only while it is the first, the *head*.
 * It stays the head for one iteration of its loop. Plain reads and writes, and other processes, ignore the queue.
 *
 * The queue only saves work: each transaction is checked as without it. So a head that is dead or slow is replaced.
 */
#ifndef BACKEND_CONFLICT_QUEUE_H
#define BACKEND_CONFLICT_QUEUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/status.h"

size_t conflict_queue_shmem_size(void);
/* Sets up the queue in the shared memory at `mem`. The postmaster calls this before it forks. */
KV_CHECK Status conflict_queue_shmem_init(void *mem);

/* ---- for pooled transactions */

void conflict_queue_record_conflict(void);
/*
 * Call this before an attempt of a transaction. Returns false if this process has to wait in the queue. The request
 * then parks with PARK_CONFLICT_QUEUE.
 */
bool conflict_queue_allows_attempt(void);

/* ---- for the loop of a pool backend */

/*
 * Enters the queue, and returns true if this process is its head. Otherwise the process is woken when it is the head.
 */
bool conflict_queue_enter(void);
/* Returns the time at which a process in the queue has to call conflict_queue_enter() again, even without a wake-up. */
uint64_t conflict_queue_due_ns(void);
/* If this process is the head, the next one in the queue becomes the head. */
void conflict_queue_leave(void);

#endif
