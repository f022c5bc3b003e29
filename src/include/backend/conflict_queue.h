/*
 * conflict_queue.h - pool backends whose transactions conflict run them one after the other.
 *
 * A transaction finds a conflict only after its whole body, so on a hot key all pool backends but one work in vain.
 * After a conflict, a pool backend therefore makes its next attempts only while it is the *head* of the node's queue.
 * It stays the head for one iteration. Plain reads and writes, and all other backends, ignore the queue.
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
/* Postmaster, before fork. */
KV_CHECK Status conflict_queue_shmem_init(void *mem);

/* ---- for pooled transactions */

void conflict_queue_note_conflict(void);
/* Before an attempt. False: this process has entered the queue, and the request parks with PARK_CONFLICT_QUEUE. */
bool conflict_queue_allows_attempt(void);

/* ---- for the loop of a pool backend */

/* True: this process is the head. Otherwise it is woken when it has become the head. */
bool conflict_queue_enter(void);
/* When a process in the queue has to call conflict_queue_enter() again, even if it was not woken. */
uint64_t conflict_queue_due_ns(void);
/* If this process is the head, the next one in the queue becomes the head. */
void conflict_queue_leave(void);

#endif
