/*
 * op_wait.h - the waits of reads and writes. A pooled client parks in them, and any other client sleeps.
 *
 * A *pooled* client shares its process with others, so it must not sleep. To *park* is to return to the event loop
 * until the event comes (backend/park.h). These functions hide the difference, so each operation is written once. A
 * request that has to sleep needs a borrowed backend.
 *
 * After a park they return PARKED. The request then runs again and makes the same call. Client.op_wait remembers since
 * when it has waited, and for what, so that it does not chase a moving target.
 */
#ifndef BACKEND_OP_WAIT_H
#define BACKEND_OP_WAIT_H

#include "backend/ops.h"

/* ---- for pooled clients */

/* Returns the state that the client's present request keeps across its parks. */
RequestWait *op_wait_of(Client *c);
/*
 * Returns how long the present request has waited. The first call starts that clock, and op_wait_restart() resets it.
 */
uint64_t op_waited_ms(Client *c);
/* The request has made progress, so its next wait counts from zero. */
static inline void
op_wait_restart(Client *c)
{
	c->op_wait.request = (RequestWait) { 0 };
}
/* Parks the client like client_park(), but keeps Client.op_wait valid for the request's next run. */
Status op_park(Client *c, Park park);
/*
 * Parks the client for a pause, to poll for an event that sends no wake-up. The pauses grow. Returns TIMEOUT once the
 * request has waited for timeout_ms, and leaves status_detail() unchanged.
 */
Status op_pause(Client *c, int timeout_ms);
/*
 * Parks until all that is now in the log is applied. A request that does this too often needs a borrowed backend. While
 * a chain of records holds the log, it only pauses, or returns NOT_LEADER if op_returns_to_sender(). Returns TIMEOUT
 * once the request has waited for timeout_ms.
 */
Status op_retry_after_tail(Client *c, int timeout_ms);

/* ---- for all clients */

/*
 * If `avoids` is set and the client is pooled, the rest of the open read refuses to wait for the disk or to read large
 * values (ReadOptions.avoids_disk). Otherwise this does nothing.
 */
void op_avoid_disk(const Client *c, bool avoids);
/*
 * Returns the deadline of a wait of timeout_ms, counted from the request's first op_waited_ms(), or from now if there
 * was none.
 */
uint64_t op_deadline(Client *c, int timeout_ms);
/* Waits until a linearizable read is allowed, like replstate_read_barrier(). A pooled client parks instead. */
KV_CHECK Status op_await_barrier(Client *c, int timeout_ms);
/*
 * Like op_await_barrier(), but begins no round where this node has no reason to doubt that it leads. It then sets
 * *is_unconfirmed, and the read is linearizable only if a later round or commit of this generation succeeds.
 */
KV_CHECK Status op_await_without_round(Client *c, int timeout_ms, bool *is_unconfirmed);
/*
 * Returns true if an earlier write of the client's input can replace the round that a read of this generation has left
 * out. *needs then includes that write, and the read's answer has to be held until *needs is committed.
 */
bool op_confirm_by_write(const Client *c, uint32_t generation, RecordId *needs);
/*
 * Runs the round that a finished read of this generation has left out. Even an error as its `result` is valid only
 * then. Returns that result, or sets *again if the read has to be repeated. A pooled client parks, and reads again.
 */
KV_CHECK Status op_confirm_afterwards(Client *c, uint32_t generation, int timeout_ms, Status result,
									  bool *again);
/* Waits until the new leader may take writes, like kvstore_wait_gate(). A pooled client parks instead. */
KV_CHECK Status op_await_gate(Client *c, uint32_t generation, int timeout_ms);
/* Has a forwarded request waited so long that its sender should repeat it with more time (ipc/cutoff.h)? */
bool op_returns_to_sender(Client *c);
/* Advances log time to now_ms and waits for that, like kvstore_advance_time(). A pooled client parks instead. */
KV_CHECK Status op_await_time(Client *c, uint64_t now_ms);

#endif
