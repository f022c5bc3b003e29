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
 *
 * A gateway cannot tell whether an event is older than a read. So there a barrier also stands before the first read of
 * a key that the client has written. Otherwise that write would invalidate the value that it has just stored.
 */
#ifndef BACKEND_RESP_BARRIER_H
#define BACKEND_RESP_BARRIER_H

#include "common/key_table.h"
#include "resp_client.h"

typedef enum BarrierStep {
	BARRIER_NONE,
	/* A write may have changed a key that the client caches. In the later steps, that write has its answer. */
	BARRIER_DUE,
	BARRIER_ASKS_LEADER,
	BARRIER_AWAITS_SHARDS,
	BARRIER_READS_LOG
} BarrierStep;

/* The wait for the invalidations that a tracking client's own writes cause. All zero means that no wait is due. */
typedef struct Barrier {
	BarrierStep step;
	/* The offset in the input at which the last such write ends. */
	size_t write_end;
	/* The number of requests that were admitted since the first such write. */
	unsigned requests;
	/* True if the writes may have changed keys of this shard. */
	bool own_shard;
	/* True if the writes may have changed keys of other shards. */
	bool other_shards;
	/* True if this node did not lead when one of the writes came. */
	bool at_follower;
	/* The value of shard_number() at the first write. */
	uint64_t shard_table;
	/* This node has to apply the log up to this position before the answers leave. */
	Lsn position;
} Barrier;

/* At a gateway, the writes of a tracking client since its last barrier, whose events may still be on their way. */
typedef struct UnawaitedWrites {
	/* A table of Slice with the names of the written keys, whatever their database is. */
	KeyTable names;
	/* True if a write has named no keys, as FLUSHDB does, or if not all names were kept. */
	bool has_unnamed;
} UnawaitedWrites;

/* All of these functions REQUIRE that CLIENT TRACKING is on. */

/*
 * Call this before each attempt of a request. If the invalidations of the client's earlier writes have to precede the
 * request, this waits for them. The client may park.
 */
KV_CHECK Status resp_barrier_before(RespClient *k, const RespRequest *r);
/*
 * Notes that the request's answer has to wait for its invalidations, if it may change a tracked key. Call this after
 * resp_barrier_before().
 */
void resp_barrier_record_request(RespClient *k, const RespRequest *r);
/*
 * A QueuedVisit for a read whose keys will be tracked. It makes a barrier due before the present request if the event
 * of an own write to one of those keys may still come. Call this once for each request, before resp_barrier_before().
 */
void resp_barrier_record_read(RespClient *k, const RespRequest *r, int database);
/*
 * Between two requests, waits for the invalidations of the client's own writes, if any are due, and appends them. The
 * client may park.
 */
KV_CHECK Status resp_barrier_pass(RespClient *k);
/* Call this when a parked batch continues. It finishes a wait for invalidations that had begun. */
KV_CHECK Status resp_barrier_resume(RespClient *k);
/* Call this when the batch parks or ends. It decides whether the answers so far may be sent, or are withheld. */
void resp_barrier_leave(RespClient *k, bool is_parked);

#endif
