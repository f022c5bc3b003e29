/*
 * resp_barrier.h - the invalidations that a client's own write causes leave together with its answer (rule S5).
 *
 * With CLIENT TRACKING, a library caches values until the server invalidates them. It does not drop a key that it
 * writes itself, so it would read the old value if the answer came before the invalidation. But kvd derives
 * invalidations from the log, after the write. So such a write's answer is withheld up to a *barrier*. There the
 * backend waits until it has seen the write in the log, or in the events of another shard, and appends the
 * invalidations.
 *
 * The barrier comes before the next request, or at the end of the batch. Only further plain writes pass it, so that
 * they share the sync. Example: in the pipeline SET a, SET b, GET a, the barrier stands before the GET.
 */
#ifndef BACKEND_RESP_BARRIER_H
#define BACKEND_RESP_BARRIER_H

#include "resp_client.h"

typedef enum BarrierStep {
	BARRIER_NONE,
	BARRIER_DUE, /* there was such a write. In the later steps, it has its answer */
	BARRIER_ASKS_LEADER,
	BARRIER_AWAITS_SHARDS,
	BARRIER_READS_LOG
} BarrierStep;

/* A part of RespTracking. All zero: no barrier is due. */
typedef struct Barrier {
	BarrierStep step;
	size_t write_end;     /* the last such write ends here in the input */
	unsigned requests;    /* that were admitted since the first one */
	bool own_shard;       /* these writes may have changed keys of this shard */
	bool other_shards;    /* ... or of others */
	bool at_follower;     /* this node did not lead when one of them came */
	uint64_t shard_table; /* shard_number() at the first one */
	Lsn position;         /* this node has to apply the log up to here */
} Barrier;

/* All of these REQUIRE that the client tracks. */

/* Before each attempt of a request: pass the barrier if it stands before this request. It may park. */
KV_CHECK Status resp_barrier_before(RespClient *k, const RespRequest *r);
/* After that: have a barrier follow the request if it may change a tracked key. */
void resp_barrier_note(RespClient *k, const RespRequest *r);
/* Between two requests: pass the barrier if one is due. It may park. */
KV_CHECK Status resp_barrier_pass(RespClient *k);
/* A batch continues. If it has parked inside of the barrier, pass that first. */
KV_CHECK Status resp_barrier_resume(RespClient *k);
/* The batch parks or ends: decide whether its answers so far may leave. */
void resp_barrier_leave(RespClient *k);

#endif
