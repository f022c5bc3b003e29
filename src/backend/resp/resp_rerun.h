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

/* Set Client.leader_wait. for_pop: the only write to wait for is that of a blocking command, or like one. */
void resp_rerun_set_limit(RespClient *k, bool for_pop);
/* The same for a request that may be repeated. A worker's request waits as a pop does, unless others are under way. */
void resp_rerun_set_limit_for_idempotent(RespClient *k);
/* Is the request that ends at `end` in the input a worker's, and are no others under way? */
bool resp_rerun_is_lone_worker_request(const RespClient *k, size_t end);

/* Free the earlier states. */
void resp_rerun_forget(RespClient *k);

/* All requests before this offset of the input have run. Unless answers are held, none of them will run again. */
static inline void
resp_rerun_mark(RespClient *k, size_t at)
{
	if (k->client.held.items.len > 0)
		return;
	k->batch.held_from = at;
	if (k->earlier_states.len > 0)
		resp_rerun_forget(k);
}

/* The present request is about to select another database. */
void resp_rerun_save_database(RespClient *k);
/* The present request ends RespClient.multi. True: this module has taken it, and frees it later. */
bool resp_rerun_save_multi(RespClient *k);

/*
 * The next held answer is of a record that was dropped. Let route_takes() rewind to its request. CLOSED: the client has
 * given the request up, or may have.
 */
KV_CHECK Status resp_rerun_prepare(RespClient *k);
/* route_takes() has done so. Restore the connection as it was before that request, which ends at `end` in the input. */
void resp_rerun_restore(RespClient *k, size_t end);

#endif
