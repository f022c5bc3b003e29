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

/* All zero at first. It can be used again, and keeps its buffers until pending_free(). */
typedef struct PendingRun {
	WriteRun run;
	RangeCheck check; /* the caller may set it: the run is written only if these ranges are unchanged */
	bool urgent;      /* the same: as with kvstore_write_urgent() */
	bool warm;        /* the keys of its conditions were read */
	uint64_t yields_until_ns; /* to the turns of other backends; 0: it has met none */
	RecordId record;
} PendingRun;

/*
 * After op_write_begin() of an empty run: make operations that the server has encoded its only request. They are not
 * judged and not audited, and their outcome is the version of the first one.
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

/* As given to op_write_end(). */
static inline uint64_t
pending_tag(const PendingRun *p, size_t i)
{
	return (p->run.requests.items)[i].tag;
}

/*
 * REQUIRES no read. It does not sleep. After a failure nothing was inserted.
 * BUSY: not yet. CONDITION_FAILED: the ranges have changed. WRONG_SHARD: permissions or shards have. NOT_LEADER,
 * NO_SPACE.
 */
KV_CHECK Status pending_insert(PendingRun *p);
/* kvstore_settled(), measured for the metrics. Ask no more once it is true. */
bool pending_settled(const PendingRun *p, uint64_t since_ns, Status *outcome);
/* REQUIRES a read, and the identity of the request's client. st: what became of the whole record. */
void pending_outcome(const PendingRun *p, size_t i, Status st, WriteOutcome *out);

/*
 * Rule P5. Should the answer to this inserted run be made now, and be left to the WAL writer? Then call
 * pending_delegate() once it is in Client.out. If that is not all of it, or too long, it waits for the record instead.
 * CLOSED.
 */
bool pending_may_delegate(Client *c, const PendingRun *p);
KV_CHECK Status pending_delegate(Client *c, const RecordId *record, bool all_of_it);

/*
 * A request has met conflicts too often: make other backends' writes of its keys and ranges wait, for a second at most.
 * False: somebody else does that now.
 */
bool pending_block_other_writes(PendingRun *p, size_t i);
/* They may go on. */
void pending_relent(void);

#endif
