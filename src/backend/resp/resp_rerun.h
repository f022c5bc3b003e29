/*
 * resp_rerun.h - runs a pipeline again from the first write that a change of leader has dropped.
 *
 * A pipeline continues after a write before that is committed, and its answers are held. If this node is deposed, and
 * the next leader drops the record, then that request and all later ones have done nothing to the data (rule G10). They
 * are still in the input, so they are read again. But SELECT, MULTI and EXEC may have changed the connection
 * meanwhile. So its earlier states are kept for as long as answers are held.
 */
#ifndef BACKEND_RESP_RERUN_H
#define BACKEND_RESP_RERUN_H

#include "resp_client.h"
#include "resp_commands.h"

/*
 * Sets for how long the client's writes wait for a new leader (Client.leader_wait). for_pop means that the only such
 * write is that of a blocking pop, or is treated like one, and so may wait without a limit.
 */
void resp_rerun_set_limit(RespClient *k, bool for_pop);
/*
 * Calls resp_rerun_set_limit() for an idempotent request. If a job queue's worker has sent it, and no other request is
 * under way, it waits as long as a blocking pop does.
 */
void resp_rerun_set_limit_for_idempotent(RespClient *k);
/* Does the same for a request outside a MULTI for which resp_rerun_may_wait() is true. A pop needs no worker. */
void resp_rerun_set_limit_for_request(RespClient *k, const RespRequest *r);
/* Returns true if the request takes or releases the lock under which Celery returns unacknowledged jobs. */
bool resp_rerun_is_celery_lock(const RespRequest *r);

/* Returns true for a command with RESP_IDEMPOTENT, unless an option makes a second run count or answer otherwise. */
bool resp_rerun_is_idempotent(const RespRequest *r);

/* Returns true if no harm is added when a library gives up a long wait for the request, and repeats it. */
static inline bool
resp_rerun_may_wait(const RespRequest *r)
{
	return (r->command->flags & RESP_POPS) != 0 || resp_rerun_is_idempotent(r) ||
		   resp_rerun_is_celery_lock(r);
}

/* Returns true if no harm is done when a library repeats a MULTI with this request, whose arity has been checked. */
bool resp_rerun_is_idempotent_in_multi(const RespRequest *r);

/*
 * Returns true if a job queue's worker has sent the request that ends at the offset `end` of the input, and no other
 * request of the connection is under way.
 */
bool resp_rerun_is_lone_worker_request(const RespClient *k, size_t end);

/* Frees the saved states of the connection in RespClient.earlier_states. */
void resp_rerun_forget(RespClient *k);

/*
 * Notes that all requests before the offset `at` of the input have run. Unless answers are held, none of them will run
 * again.
 */
static inline void
resp_rerun_checkpoint(RespClient *k, size_t at)
{
	if (k->client.held.answers.buf.len > 0)
		return;
	k->batch.held_from = at;
	if (k->earlier_states.buf.len > 0)
		resp_rerun_forget(k);
}

/* Saves the client's database for a rerun, before the present request selects another one. */
void resp_rerun_save_database(RespClient *k);
/*
 * Saves RespClient.multi for a rerun, before the present request ends it. Returns true if this module now owns the
 * MULTI, and will free it.
 */
bool resp_rerun_save_multi(RespClient *k);

/*
 * Call this when the next held answer belongs to a record that a new leader has dropped. It prepares route_takes() to
 * rewind to that request. Returns CLOSED if the client has, or may have, given the request up.
 */
KV_CHECK Status resp_rerun_prepare(RespClient *k);
/*
 * Restores the connection to its state before the dropped request, which ends at the offset `end` of the input. Call
 * this after route_takes() has decided to rewind.
 */
void resp_rerun_restore(RespClient *k, size_t end);

#endif
