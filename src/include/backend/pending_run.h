/*
 * pending_run.h - asynchronous writes: op_write_commit() in two halves.
 *
 * op_write_commit() waits for its log record. A backend with many concurrent calls on one connection, as in etcd's
 * API, cannot wait, and has several records under way. A PendingRun takes over a *run*, the write requests that share
 * one record, and keeps it until the outcome is known:
 *
 *   op_write_begin(), op_write_add(), op_write_end() for each request, all with ACK_QUORUM
 *   pending_take(c, &p);
 *   pending_insert(&p);                         again after BUSY
 *   kvstore_settled(&p.record, &st);            storage/submit.h
 *   pending_outcome(&p, i, st, &out);           for each request
 *
 * The outcome of a conditional write is read from the store at the write's own version. So the caller has to keep
 * compaction from dropping old versions, from before the insertion until it has the outcomes (rule A8). Routing among
 * shards is not handled, because a sharded server refuses etcd's API.
 */
#ifndef BACKEND_PENDING_RUN_H
#define BACKEND_PENDING_RUN_H

#include "backend/ops.h"
#include "storage/range_check.h"

/*
 * A run of writes whose record is under way. It begins as all zero, can be reused, and keeps its buffers until
 * pending_free().
 */
typedef struct PendingRun {
	WriteRun run;
	/* The caller may set this, so that the run is written only if these ranges are unchanged. */
	RangeCheck check;
	/* The caller may set this, to write as kvstore_write_urgent() does. */
	bool urgent;
	/* The caller may set this to how long it has been trying to insert the run. */
	uint32_t waited_ms;
	/* True if the keys of the run's conditions have been read. */
	bool warm;
	/* Until this time, the run gives way to the contention locks of other backends. It is 0 if the run has met none. */
	uint64_t yields_until_ns;
	RecordId record;
} PendingRun;

/*
 * Makes operations that the server has encoded the only request of the client's run. Call this after op_write_begin()
 * on an empty run. The operations are neither checked nor audited, and their outcome is the version of the first one.
 */
KV_CHECK Status pending_add_record(Client *c, Slice body, uint32_t count, uint64_t tag);
/* Take over the requests that wait in the client's run. They are written only in this generation of the gate. */
void pending_take(Client *c, uint32_t generation, PendingRun *p);
void pending_free(PendingRun *p);

static inline size_t
pending_requests(const PendingRun *p)
{
	return ARRAY_COUNT(p->run.requests);
}

/* Returns the tag that op_write_end() got for the i-th request. */
static inline uint64_t
pending_tag(const PendingRun *p, size_t i)
{
	return (p->run.requests.items)[i].tag;
}

/*
 * Inserts the run into the log, without sleeping. After a failure nothing was inserted. Returns BUSY if the caller has
 * to try again later, CONDITION_FAILED if the checked ranges have changed, and WRONG_SHARD if permissions or shards
 * have changed. It may also return NOT_LEADER or NO_SPACE. REQUIRES that no read is open.
 */
KV_CHECK Status pending_insert(PendingRun *p);
/*
 * Calls kvstore_settled() for the run's record, and measures the commit for the metrics. Do not call it again after it
 * has returned true.
 */
bool pending_settled(const PendingRun *p, uint64_t since_ns, Status *outcome);
/*
 * Gets the outcome of the i-th request. `st` is the outcome of the whole record. REQUIRES an open read, and the
 * identity of the request's client.
 */
void pending_outcome(const PendingRun *p, size_t i, Status st, WriteOutcome *out);

/*
 * pending_may_delegate() returns true if the answer to this inserted run should be made now, and be left to the WAL
 * writer (rule P5). Then call pending_delegate() once the answer is in Client.out. If all_of_it is false, or the answer
 * is too long, that function waits for the record instead. It returns CLOSED if the connection has to be closed.
 */
bool pending_may_delegate(Client *c, const PendingRun *p);
KV_CHECK Status pending_delegate(Client *c, const RecordId *record, bool all_of_it);

/*
 * Makes other backends' writes to the keys and ranges of the i-th request wait, for a second at most. Use this when the
 * request has met conflicts too often. Returns false if it gets no range lock now.
 */
bool pending_block_other_writes(PendingRun *p, size_t i);
/* Releases the range lock of pending_block_other_writes(), so that the other writes continue. */
void pending_relent(void);

#endif
