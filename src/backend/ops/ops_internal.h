/*
 * ops_internal.h - private functions of the reads and writes that all protocols share (backend/ops.h).
 *
 * Plain writes, transactions and scans need the same checks, which protocols should not call by themselves. Ranges move
 * between shards, so each operation is checked against the ownership table, which lists the ranges of this shard. A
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
/*
 * Returns STARTING while this shard waits for its first ownership table, and so serves no client. Otherwise returns
 * shards_serves(), which may refuse, too.
 */
KV_CHECK Status shard_founded(void);
/*
 * Checks which shard owns the keys of an operation, and records the result in the request. Sets WriteRun.singly if the
 * operation has to wait for a moving range. REQUIRES an ownership table, whose number the run has recorded before.
 */
KV_CHECK Status shard_check_op(WriteRun *run, WriteRequest *w, const Op *op);
/*
 * Gives the verdict on a request after shard_check_op() has seen all its operations. Returns WRONG_SHARD if all its
 * keys belong to other shards, and CROSS_SHARD if only some do. Returns STARTING in place of WRONG_SHARD while this
 * shard is getting the range back after it went back in time.
 */
KV_CHECK Status shard_check_request(const WriteRequest *w);
/*
 * Returns `verdict`, a refusal from the last check of shard ownership, and sets its error text again. WRONG_SHARD
 * becomes STARTING while this shard is getting the range back after it went back in time.
 */
KV_CHECK Status shard_refusal(Status verdict);
/*
 * Returns WRONG_SHARD for the range from `start` to `end`, which `move` took to `shard`. If `shard` is 0, the shard map
 * says where the range is. Returns STARTING instead while this shard is getting the range back after it went back in
 * time. REQUIRES an ownership table.
 */
KV_CHECK Status shard_refuse_range(const Cut *start, const Cut *end, uint16_t shard, uint64_t move);
/* Returns WRONG_SHARD for a repeated write of a session that was refused so before, although its keys are here now. */
KV_CHECK Status shard_was_wrong(void);
/*
 * Sets *passes if this shard owns an internal key that a scan has met. Otherwise the scan continues at *next or, in
 * reverse, before *next. Returns STARTING while this shard is getting the key's range back after it went back in time.
 * REQUIRES an open read.
 */
KV_CHECK Status shard_pass(Client *c, Slice key, bool reverse, Buf *next, bool *passes);
/* Does the ownership table let this shard read the internal keys [first, end)? Without `end`, only `first` counts. */
struct Ownership;
bool shard_has(const struct Ownership *o, Slice first, Slice end);
/* Checks with the newest ownership table that this shard may read [first, end). Fails like op_shard_read(). */
KV_CHECK Status shard_has_now(Client *c, Slice first, Slice end);
/*
 * Called on a leader when a request meets a range that is frozen for a move. If the move takes too long, the range
 * stays on this shard (kvstore_shard_unfreeze()).
 */
void shard_unfreeze(uint32_t generation);
/*
 * Is another shard handing a range over to this one by `move` right now? Called on a leader. A request that was
 * forwarded here then waits for the range, or it would bounce between the two shards.
 */
bool shard_arrives(uint64_t move);
/*
 * Waits on a leader until the ownership table with this number is replaced, or the awaited range no longer arrives
 * (shard_arrives()). A pooled client parks instead. Returns TIMEOUT once the deadline has passed.
 */
KV_CHECK Status shard_wait(uint32_t generation, uint64_t number, uint64_t deadline_ns);

/* Delays these writes on a leader if clients write to a moving range faster than it is copied (op_pace.c). */
void shard_slow_down(Slice body);
/* Returns how many bytes of the operations in `body` count for shard_slow_down(). */
uint64_t shard_paced_bytes(Slice body);

/* ---- op_history.c */
/*
 * Takes the snapshot for a read of the past, at the point that ReadOptions.at names. If a shard does not have that
 * point, it may open a read of the present instead, and leave the refusal to past_check_shard().
 */
KV_CHECK Status past_begin_read(Client *c, const ReadOptions *o);
/*
 * Checks like op_shard_read() that this shard has the keys, for a read of the past. Also returns SNAPSHOT_GONE if the
 * keys came to this shard after the snapshot.
 */
KV_CHECK Status past_check_shard(Client *c, Slice first, Slice end);
/*
 * Rounds a log position up to the end of the write that contains it. Returns `at` unchanged if history does not know
 * that write. REQUIRES that no read is open.
 */
Lsn past_round_snapshot(Lsn at);

/* ---- op_allowed.c: op_scan() and op_count() for a client that may read only some keys */
KV_CHECK Status op_scan_allowed(Client *c, const KeyRange *range, bool reverse, bool keys_only,
								ScanVisit visit, void *arg, ScanEnd *end);
KV_CHECK Status op_count_allowed(Client *c, const KeyRange *range, uint32_t limit, uint64_t *count,
								 ScanEnd *end);

/* ---- op_write.c */
/* Consecutive requests of a run of writes that go into one log record. */
typedef struct WritePart {
	/* The requests with the indexes [from, to). */
	size_t from, to;
	/* The bytes [at, end) of the run's body encode these requests. */
	size_t at, end;
	/* The index of the part's first operation within the run. */
	uint32_t first;
	uint32_t ops;
} WritePart;

/* Answers the requests of a part. `st` is the outcome of its record, which begins at `version` if it was written. */
KV_CHECK Status write_answer_part(Client *c, const WriteRun *run, const WritePart *part, Status st,
								  uint64_t version);
/* Writes the lines of a part's requests to the audit log and the log of deletions, without answering them. */
void write_log_part(const WriteRun *run, const WritePart *part, Status st, uint64_t version);
/* Empties the run: its requests are forgotten. */
void write_run_reset(WriteRun *run);
/*
 * Inserts `body` in place of Client.run, provided that the keys which `view` watches are unchanged. `body` has the
 * run's effects without conditions. On success, view->needs names the new record. The run is not reset.
 *
 * Returns CONDITION_FAILED on a conflict, which Ahead.conflict describes, and DECLINED if the run cannot be written
 * this way. Otherwise it fails like write_submit(). REQUIRES that the run was checked for permissions and shards.
 */
KV_CHECK Status write_ahead(Client *c, Ahead *view, const Buf *body, uint32_t count);
/* Writes the operations of a request and their outcome `st` to the audit log, as far as their keys are audited. */
void write_audit(const WriteRun *run, const WriteRequest *w, Status st);

static inline bool
op_is_conditional(const Op *op)
{
	return op->condition != COND_NONE || op->kind == OP_INCR || op->kind == OP_TOUCH || op->lease != 0;
}

/* ---- write_warm_up.c */
/* An upper bound on the time from a record's last check to its insertion into the log. */
#define INSERTION_MS_MAX 60000
/*
 * Reads the keys of the run's conditional operations and the entries of its sessions ahead of apply. Records in each
 * request how large the values are whose deadlines it changes. Deletes the hashes among those keys that have expired.
 * Unless hash_expires is NULL, it tells whether one of the keys is a hash that may expire before the insertion. If the
 * run has a WriteRun.check, that gets the hash's deadline instead, and *hash_expires is false.
 */
KV_CHECK Status write_warm_up(WriteRun *run, const Submission *record, bool *hash_expires);
/*
 * Submits like write_submit() a record for which write_warm_up() has found a hash that may expire. If the record is
 * divisible, CONDITION_FAILED tells the caller to write its requests separately.
 */
struct ClientWrite;
KV_CHECK Status write_before_expiry(struct ClientWrite *w, RecordId *out);

/* ---- write_submit.c */
typedef struct ClientWrite {
	/* The record to insert. write_submit() sets its fence. */
	Submission record;
	/* The access epoch that permissions_refresh() returned before the record's permissions and shards were checked. */
	uint64_t checked_epoch;
	/*
	 * The record has pipelined writes or a step of a range deletion, so it also waits for the contention locks of
	 * single keys. With Submission.no_sleep, those locks can block any record.
	 */
	bool plain;
	/* Call kvstore_hold() before the insertion, so that the outcomes stay readable. The caller releases the hold. */
	bool holds;
	/* The record has several requests, and the caller can write them separately. */
	bool divisible;
	/* write_submit() may change the ack to ACK_NONE, so that the client is answered before the sync (rule Z4). */
	bool may_be_early;
	/* Set by write_submit() if it has changed the ack to ACK_NONE. */
	bool early;
	/* Set by write_submit() if a size limit has refused the record. */
	bool over_limit;
	/* Set by write_submit() if a contention lock or range lock has blocked a record that may not sleep. */
	bool met_lock;
	/* With Submission.no_sleep: points to the time until which the write yields to newly taken locks, 0 at first. */
	uint64_t *yields_until_ns;
	/* The requests of the run that the record contains. If `plain` is set, its outcome record has an entry for each. */
	const WriteRequest *request;
	size_t requests;
} ClientWrite;

static inline ClientWrite
write_of_run(const WriteRun *run, uint32_t generation)
{
	return (ClientWrite) { .record = { .body = slice_buf(&run->body),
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

/*
 * Checks that this node leads in `generation`, and waits until the writes of earlier leaders are applied. Returns
 * NOT_LEADER if it does not lead, and TIMEOUT if the wait takes too long.
 */
KV_CHECK Status write_admit(uint32_t generation, int timeout_ms);
/*
 * Inserts a client's record into the log, after write_admit(), size limits, contention locks and the pacing of a move
 * have let it pass. Fails like kvstore_submit(). A pooled client never sleeps here: it parks, or needs a borrowed
 * backend. REQUIRES that no read is open.
 */
KV_CHECK Status write_submit(ClientWrite *w, RecordId *out);
/*
 * Waits for a record like kvstore_await(), and measures the wait for the metrics. The client's later reads see the
 * write even if `ack` is weaker than a quorum (rule A7).
 *
 * Only with Client.leader_wait, it returns NOT_LEADER if the next leader has dropped the record. The caller can treat
 * that like a refusal by write_submit().
 */
KV_CHECK Status write_await(Client *c, const RecordId *r, Ack ack, uint64_t deadline_ns);
/* Counts a commit, and returns true for the sample of commits whose latency is measured. */
bool write_is_sampled(void);
/* Should the WAL writer send answers of this size after the commit, in place of this backend (rule P5)? */
bool write_may_delegate(Client *c, size_t bytes);
/*
 * Has the WAL writer send Client.out once the record is applied, and empties Client.out. Returns CLOSED if the answer
 * cannot be encrypted.
 */
KV_CHECK Status write_delegate(Client *c, const RecordId *r);

/* ---- outcome_log_write.c */
/*
 * Submits the record like kvstore_submit(), together with its outcome record. If that does not fit, an earlier record
 * says that the outcome is unknown. A record with the role RECORD_PREPARES gets neither. REQUIRES outcome_log_is_on().
 */
KV_CHECK Status outcome_log_submit(ClientWrite *w, RecordId *out);
/* Sets the role and the answer that the outcome records of the next writes state. `answer` is not copied. */
void outcome_log_set_role(RecordRole role, Slice answer);
/*
 * Says that the next record, of about record_bytes, decides the request, which then has this answer. An answer that
 * does not fit into that record is logged now. With answer.data NULL, the record is only a step.
 */
KV_CHECK Status outcome_log_set_answer(Slice answer, size_t record_bytes);

/* ---- op_lease.c */
/* Checks a client's operation that has OP_ATTRIBUTES. Returns BAD_REQUEST or KEY_TOO_LARGE if it may not be written. */
KV_CHECK Status lease_check_put(const Op *op);

/* ---- txn_of_run.c */
/*
 * Writes and answers a run with conditions or increments without waiting for apply. If *done is false, that is not
 * possible now, and nothing has happened. On any failure the caller has to close the connection.
 */
KV_CHECK Status txn_of_run(Client *c, uint32_t generation, bool *done);

/* ---- write_wait.c */
/*
 * Sleeps until the record is committed or, if this node is deposed, until the next leader has decided its fate. Fails
 * like write_await().
 */
KV_CHECK Status write_sleep_for_outcome(Client *c, const RecordId *r, uint64_t deadline_ns);
/*
 * Polls for the outcome that write_sleep_for_outcome() would wait for. Returns false if it is not known yet. The caller
 * then asks again as kvstore_poll() describes, but at *again_ns in place of its deadline.
 */
bool write_poll_outcome(Client *c, const RecordId *r, uint64_t *deadline_ns, uint64_t *again_ns,
						Status *outcome);

/* ---- op_held.c */
/* Does the client have to get its held answers before it writes in this generation of the gate (rule G10)? */
static inline bool
held_blocks_writes(const Client *c, uint32_t generation)
{
	return c->held.has_record && c->held.generation != generation && c->leader_wait.limit_ms != 0;
}

/*
 * Moves the answer from offset `out_start` on out of Client.out, and holds it until the log up to `needs` is applied.
 * Returns OUT_OF_MEMORY if the answer cannot be stored.
 */
KV_CHECK Status held_add(Client *c, size_t out_start, uint64_t tag, const RecordId *needs,
						 uint64_t deadline_ns);
/* Holds the answers of a part of Client.run. The part is in the log as `record`, unless `refusal` is an error. */
KV_CHECK Status held_add_part(Client *c, const WritePart *part, Status refusal, const RecordId *record);
/*
 * These two replace kvstore_hold() and kvstore_release() for a part whose answers are held: they keep the versions from
 * which its outcomes are read. held_release_versions() does nothing while answers are still held.
 */
void held_keep_versions(Client *c);
void held_release_versions(Client *c);
/* Waits until the records of the held answers are settled, but sends no answer. Returns PARKED if the client parks. */
KV_CHECK Status held_await(Client *c, uint64_t deadline_ns);
/* Gives all held answers once their records are settled, or parks the client. This is a step of op_write_commit(). */
KV_CHECK Status op_held_answer(Client *c);

/* ---- op_range.c */
/* Sets *to to the internal key at which a hash slot begins. The slot after the last gives the end of the keyspace. */
KV_CHECK Status op_slot_start(Buf *to, uint8_t space, uint32_t slot);

/* ---- write_outcome.c */
/*
 * Reads the outcome of a request with conditions or a session. `version` is the log position of its first operation.
 * REQUIRES a read that began after the record was applied, and versions held since before it was inserted.
 */
void write_outcome(const WriteRun *run, const WriteRequest *w, uint64_t version, WriteOutcome *out);
/* Returns a text for users that says why an operation with this status did not take effect. */
const char *write_reason(Status st);

/*
 * Returns the ack that a write really gets. That is ACK_QUORUM after op_never_answer_early(): a node that forwards the
 * write needs its version, so that its client's local reads see the write (rule A7).
 */
Ack write_ack(Ack asked);

/* Client.own.version, or 0 if a new leader has cut that write off and the log has not grown that far again. */
static inline Lsn
own_version_in_log(const Client *c)
{
	return c->own.version != 0 && c->own.version < wal_reserved() ? c->own.version : 0;
}

/* ---- op_shard.c: op_next_own() for a snapshot that belongs to no client */
KV_CHECK Status op_next_own_at(Snapshot *s, uint8_t space, uint32_t *i, Buf *first, Buf *last, bool *found);

#endif
