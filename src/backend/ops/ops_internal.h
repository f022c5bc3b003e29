/*
 * ops_internal.h - private functions of the reads and writes that all protocols share (backend/ops.h).
 *
 * Plain writes, transactions and scans need the same checks, which protocols should not call by themselves. Ranges
 * move between shards, so each operation is *judged*: checked against the *table* of the ranges that this shard has. A
 * shard is *founded* when it gets its first table. A *run* is consecutive writes that share a log record, and a
 * *stamped* write has a session and a serial number that make a retry safe.
 */
#ifndef BACKEND_OPS_INTERNAL_H
#define BACKEND_OPS_INTERNAL_H

#include "backend/counters.h"
#include "backend/outcome_log.h"
#include "backend/ops.h"
#include "shard/ownership.h"
#include "storage/size_limit.h"

/* ---- op_shard.c */
/* STARTING: this shard is being founded, and serves nobody. */
KV_CHECK Status shard_founded(void);
/*
 * Where is what an operation touches? Notes it in the request, and if it has to wait, in the run. REQUIRES that the
 * shard has a table, whose number the run has noted before.
 */
KV_CHECK Status shard_check_op(WriteRun *run, WriteRequest *w, const Op *op);
/* All of its operations are judged: WRONG_SHARD, CROSS_SHARD. */
KV_CHECK Status shard_check_request(const WriteRequest *w);
/* The same text again, for what was judged last. */
KV_CHECK Status shard_refusal(Status judged);
/* WRONG_SHARD for these places, which `move` took to `shard`; 0: the map tells. REQUIRES a table. */
KV_CHECK Status shard_refuse_range(const Cut *start, const Cut *end, uint16_t shard, uint64_t move);
/* WRONG_SHARD, for a stamped write that was refused for that before, and whose keys are here now. */
KV_CHECK Status shard_was_wrong(void);
/*
 * Within a read: is an internal key that a walk meets this shard's? *next: else the walk goes on there, or, in reverse,
 * before it.
 */
KV_CHECK Status shard_pass(Client *c, Slice key, bool reverse, Buf *next, bool *passes);
/* Does this table give [first, end) to this shard, to be read? Internal keys; no end: only `first`. */
struct Ownership;
bool shard_has(const struct Ownership *o, Slice first, Slice end);
/* The same by the newest table, as op_shard_read() says it. */
KV_CHECK Status shard_has_now(Client *c, Slice first, Slice end);
/* Leader: a request meets a range that leaves. If that takes too long the range stays (kvstore_shard_unfreeze()). */
void shard_unfreeze(uint32_t generation);
/*
 * Leader: does another shard give a range away to this one, by this move, just now? Who is sent on here waits for it,
 * or he would be sent to and fro.
 */
bool shard_arrives(uint64_t move);
/* Leader: wait for another table than the one with this number; a little, at most until the deadline. TIMEOUT. */
KV_CHECK Status shard_wait(uint32_t generation, uint64_t number, uint64_t deadline_ns);

/* Leader: a range is on its way to another shard, and clients write faster to it than it is copied: op_pace.c */
void shard_slow_down(Slice body);
/* How many bytes of these operations count for that. */
uint64_t shard_paced_bytes(Slice body);

/* ---- op_history.c */
/* Take the snapshot of a read with ReadOptions.at. */
KV_CHECK Status past_begin_read(Client *c, const ReadOptions *o);
/* op_shard_read() for such a read. SNAPSHOT_GONE also if the keys have come to this shard since. */
KV_CHECK Status past_check_shard(Client *c, Slice first, Slice end);
/* Outside a read: the end of the write that this position lies in, as far as history knows; else the position. */
Lsn past_round_snapshot(Lsn at);

/* ---- op_allowed.c: op_scan() and op_count() of what the client may read, where that is not everything */
KV_CHECK Status op_scan_allowed(Client *c, const KeyRange *range, bool reverse, bool keys_only,
								ScanVisit visit, void *arg, ScanEnd *end);
KV_CHECK Status op_count_allowed(Client *c, const KeyRange *range, uint32_t limit, uint64_t *count,
								 ScanEnd *end);

/* ---- op_write.c */
/* Requests of a run that make one log record. */
typedef struct WritePart {
	size_t from, to; /* requests */
	size_t at, end;  /* their bytes of the run's body */
	uint32_t first;  /* operation */
	uint32_t ops;
} WritePart;

/* Have the requests of a part answered, which begins at `version` if it was written. */
KV_CHECK Status write_answer_part(Client *c, const WriteRun *run, const WritePart *part, Status st,
								  uint64_t version);
/* Only write their lines for the audit of keys and the log of deletions. */
void write_log_part(const WriteRun *run, const WritePart *part, Status st, uint64_t version);
/* Forget the requests of the run. */
void write_run_reset(WriteRun *run);
/*
 * The run has been checked for permissions and shards. Insert `body`, which has its effects without conditions, in its
 * place, if the watched keys are unchanged. Ahead.needs is the record then. The run stays.
 * CONDITION_FAILED: see Ahead.conflict. DECLINED: this way is closed. Else it fails as write_submit().
 */
KV_CHECK Status write_ahead(Client *c, Ahead *view, const Buf *body, uint32_t count);
/* A step of op_write_commit() that pending_run.c takes, too. */
void write_audit(const WriteRun *run, const WriteRequest *w, Status st);

static inline bool
op_is_conditional(const Op *op)
{
	return op->condition != COND_NONE || op->kind == OP_INCR || op->kind == OP_TOUCH || op->lease != 0;
}

/* ---- write_warm_up.c */
/* No record takes so long from its last check to the log. */
#define INSERTION_MS_MAX 60000
/*
 * Read the keys of conditional operations, and the slots of stamps. Notes how large the values are that requests touch.
 * *hash_expires, if not NULL: one of the keys is a hash that may expire before the insertion.
 */
KV_CHECK Status write_warm_up(WriteRun *run, const Submission *record, bool *hash_expires);
/* write_submit() for such a run. CONDITION_FAILED, if the record is divisible: write its requests apart. */
struct ClientWrite;
KV_CHECK Status write_before_expiry(struct ClientWrite *w, RecordId *out);

/* ---- write_submit.c */
typedef struct ClientWrite {
	Submission record;      /* write_submit() sets its fence */
	uint64_t checked_epoch; /* rights_refresh() from before its permissions and shards were checked */
	bool plain;             /* it is no transaction's, so it also waits for the turn of a key */
	bool holds;             /* kvstore_hold() before the insertion; the caller releases */
	bool divisible;         /* it has several requests, and the caller can write them apart */
	bool may_be_early; /* write_submit() may set the ack to ACK_NONE, and then nobody has to wait (rule Z4) */
	bool early;        /* it has done so */
	bool over_limit;   /* write_submit() sets it: a size limit has refused the record */
	bool met_lock;     /* the same: it is BUSY because of a contention lock */
	/* With Submission.no_sleep: until when it yields to turns, 0 at first. */
	uint64_t *yields_until_ns;
	/* The requests of a run that the record has, for its note. */
	const WriteRequest *request;
	size_t requests;
} ClientWrite;

static inline ClientWrite
write_of_run(const WriteRun *run, uint32_t generation)
{
	return (ClientWrite){ .record = { .body = slice_buf(&run->body),
									  .count = run->ops,
									  .generation = generation,
									  .class = run->sum.deletes_only ? SUBMIT_DELETES : SUBMIT_NORMAL,
									  .ack = run->ack,
									  .timeout_ms = run->timeout_ms,
									  .when_full = (WhenFull) run->sum.when_full,
									  .ranges = run->check,
									  .chain = run->chain },
						  .checked_epoch = run->checked_epoch };
}

/* Does this node lead in this generation? It waits until what earlier leaders wrote is applied. NOT_LEADER, TIMEOUT. */
KV_CHECK Status write_admit(uint32_t generation, int timeout_ms);
/*
 * Admit the record, heed size limits, turns and the pace of a move, and submit it. Fails as kvstore_submit(). REQUIRES
 * no read. A pooled client never sleeps here, and is interrupted instead.
 */
KV_CHECK Status write_submit(ClientWrite *w, RecordId *out);
/*
 * kvstore_await(), measured for the metrics. Later reads of the client see a weak write (rule A7). NOT_LEADER,
 * only with Client.leader_wait: the next leader has dropped the record, so it is as if write_submit() had refused it.
 */
KV_CHECK Status write_await(Client *c, const RecordId *r, Ack ack, uint64_t deadline_ns);
/* Is this commit one of those whose time is measured? */
bool write_is_sampled(void);
/* Should answers of so many bytes be left to the WAL writer (rule P5)? */
bool write_may_delegate(Client *c, size_t bytes);
/* Have it send Client.out once the record is applied. Client.out is empty afterwards. CLOSED. */
KV_CHECK Status write_delegate(Client *c, const RecordId *r);

/* ---- outcome_log_write.c */
/* REQUIRES outcome_log_is_on(). kvstore_submit() with the record's note. */
KV_CHECK Status outcome_log_submit(ClientWrite *w, RecordId *out);
/* It applies to the next records, and `answer` is not copied. */
void outcome_log_set_role(RecordRole role, Slice answer);

/* ---- op_lease.c */
/* May a client's operation with OP_ATTRIBUTES be written? BAD_REQUEST, KEY_TOO_LARGE. */
KV_CHECK Status lease_check_put(const Op *op);

/* ---- txn_of_run.c */
/*
 * Write and answer a run with conditions or increments without waiting for apply. *done false: that is not possible
 * now, and nothing has happened. Not OK closes the connection.
 */
KV_CHECK Status txn_of_run(Client *c, uint32_t generation, bool *done);

/* ---- write_wait.c */
/* kvstore_await() with ACK_QUORUM, and then the wait for the next leader. It fails as write_await() does. */
KV_CHECK Status write_sleep_for_outcome(Client *c, const RecordId *r, uint64_t deadline_ns);
/* The same without the sleep. False: ask again as kvstore_poll() says, but at *again_ns in place of its deadline. */
bool write_poll_outcome(Client *c, const RecordId *r, uint64_t *deadline_ns, uint64_t *again_ns,
						Status *outcome);

/* ---- op_held.c */
/* Does the client have to get its held answers before it writes in this generation of the gate (rule G10)? */
static inline bool
held_blocks_writes(const Client *c, uint32_t generation)
{
	return c->held.has_record && c->held.generation != generation && c->leader_wait.limit_ms != 0;
}

/* Take the answer from `mark` on out of Client.out, until the log up to `needs` is applied. OUT_OF_MEMORY. */
KV_CHECK Status held_add(Client *c, size_t mark, uint64_t tag, const RecordId *needs, uint64_t deadline_ns);
/* The same for a part of Client.run, which is in the log as `record`, or was refused. */
KV_CHECK Status held_add_part(Client *c, const WritePart *part, Status refusal, const RecordId *record);
/* In place of kvstore_hold(), for such a part. The second function does nothing while answers are held. */
void held_keep_versions(Client *c);
void held_release_versions(Client *c);
/* Wait until the records are settled, and answer nothing. PARKED: the client has parked. */
KV_CHECK Status held_await(Client *c, uint64_t deadline_ns);
/* The part of op_write_commit() for the answers that are held. It gives all of them, or parks. */
KV_CHECK Status op_held_answer(Client *c);

/* ---- op_range.c */
/* The first place of a slot, as an internal key. After the last slot, it is the end of the keyspace. */
KV_CHECK Status op_slot_start(Buf *to, uint8_t space, uint32_t slot);

/* ---- write_outcome.c */
/*
 * REQUIRES a read that began after the record was applied, and versions held since before it was inserted. What became
 * of a request of a run that has conditions or stamps, whose first operation has `version`: a position.
 */
void write_outcome(const WriteRun *run, const WriteRequest *w, uint64_t version, WriteOutcome *out);
/* Why an operation did not take effect, for people. */
const char *write_reason(Status st);

/* The ack that a write gets. A node that forwards it needs its version, for the local reads of its client (rule A7). */
Ack write_ack(Ack asked);

/* Client.own_version, or 0 if a new leader has cut that write off and the log has not grown that far again. */
static inline Lsn
own_version_in_log(const Client *c)
{
	return c->own_version != 0 && c->own_version < wal_reserved() ? c->own_version : 0;
}

/* ---- op_shard.c: op_next_own() for a read that is no client's */
KV_CHECK Status op_next_own_at(Snapshot *s, uint8_t space, uint32_t *i, Buf *first, Buf *last, bool *found);

#endif
