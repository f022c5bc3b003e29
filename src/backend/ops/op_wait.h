/*
 * op_wait.h - the waits of reads and writes. A pooled client parks in them, and any other client sleeps.
 *
 * A *pooled* client shares its process with others, so it must not sleep. To *park* is to return to the event loop
 * until the event comes (backend/park.h). These functions hide the difference, so each operation is written once. A
 * request that is *put back* goes to a worker process, which may sleep.
 *
 * After a park they return PARKED. The request then runs again and makes the same call. Client.op_wait remembers since
 * when it has waited, and for what, so that it does not chase a moving target.
 */
#ifndef BACKEND_OP_WAIT_H
#define BACKEND_OP_WAIT_H

#include "backend/ops.h"

/* ---- for pooled clients */

/* What is known of the present request's waits. */
RequestWait *op_wait_of(Client *c);
/* The time since its first wait. */
uint64_t op_waited_ms(Client *c);
/* The request has made progress, so its next wait counts from zero. */
static inline void
op_wait_restart(Client *c)
{
	c->op_wait.request = (RequestWait){ 0 };
}
/* client_park(), after which Client.op_wait stays valid. */
Status op_park(Client *c, Park park);
/* Park for an event that wakes nobody. The pauses grow. TIMEOUT after timeout_ms, and status_detail() stays. */
Status op_pause(Client *c, int timeout_ms);
/* Park until the present tail of the log is applied. A request that needs this again and again is put back. */
Status op_retry_after_tail(Client *c, int timeout_ms);

/* ---- for all clients */

/* For the rest of the read that is open: ReadOptions.avoids_disk. */
void op_avoid_disk(const Client *c, bool avoids);
/* When a wait of so long ends, counted from the request's first park, or else from now. */
uint64_t op_deadline(Client *c, int timeout_ms);
/* As replstate_read_barrier(). */
KV_CHECK Status op_await_barrier(Client *c, int timeout_ms);
/* As kvstore_wait_gate(). */
KV_CHECK Status op_await_gate(Client *c, uint32_t generation, int timeout_ms);
/* Has a forwarded request waited so long that its sender should repeat it with more time (ipc/cutoff.h)? */
bool op_returns_to_sender(Client *c);
/* As kvstore_advance_time(). */
KV_CHECK Status op_await_time(Client *c, uint64_t now_ms);

#endif
