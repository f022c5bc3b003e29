/*
 * txn.h - transactions: reads and writes that happen at one moment, or not at all.
 *
 * Transactions are optimistic. The *body*, a callback, reads one snapshot, the records that are logged but not yet
 * applied (the *tail*, storage/ahead.h), and its own writes, which stay in memory. At the end these become one log
 * record, or several for a very large transaction. They enter the log only if no key that the body read has been
 * written since; else the body runs again. Where that cannot be checked before, the record gets a condition for each
 * such key. A body that wrote nothing needs no record. Correctness needs no locks, but after a conflict transactions
 * queue for the key (ops/contention_lock.h), so that they do not fail again and again.
 *
 * So a body may run several times, and has to do the same each time: it depends on what it reads and on its argument,
 * and changes nothing outside but Client.out, which is cut back before it runs again.
 *
 * Ranges that a body walks are checked, too, each up to the last key that it looked at (storage/range_check.h). A write
 * or an expiry in one of them makes the body run again.
 */
#ifndef BACKEND_TXN_H
#define BACKEND_TXN_H

#include "backend/ops.h"
#include "storage/message.h"
#include "storage/submit.h"

/*
 * The answers of a transaction wait in memory until it is written. A body gives up with BATCH_TOO_LARGE at this many
 * bytes, because a few thousand short requests could ask for any amount.
 */
#define TXN_ANSWERS_MAX ((size_t) 128 << 20)

/* The shared memory of the contention locks. The postmaster calls these functions before it forks. */
size_t contention_locks_shmem_size(void);
void contention_locks_shmem_init(void *mem);

typedef struct Txn Txn;
/* The code of a transaction. If it fails, nothing is written, and op_txn() returns that failure. */
typedef Status (*TxnBody)(Txn *t, void *arg);

/*
 * Runs `body` as a transaction, and waits for its commit. Unless `version` is NULL, *version is set to that of the
 * first operation, or to 0 if nothing was written. REQUIRES that no writes of the client wait (op_write_commit()). An
 * open read may end.
 *
 * After a failure, Client.out is as before the call. The transaction is certainly not done after the body's own
 * failure, NOT_LEADER, TIMEOUT, NO_SPACE, BATCH_TOO_LARGE, CROSS_SHARD (hashed keys have to share a slot) or BUSY
 * (other clients kept changing what it read). After OUTCOME_UNKNOWN it may be done. A pooled client whose body writes
 * needs a borrowed backend.
 */
KV_CHECK Status op_txn(Client *c, int timeout_ms, TxnBody body, void *arg, uint64_t *version);
/*
 * Like op_txn(), but does not wait for the commit, so that the client's next transaction shares its sync. REQUIRES
 * op_write_submit(). After OK, the answer from the offset `out_start` on may have been taken out of Client.out.
 * op_write_commit() then gives Protocol.answer_write() that answer with `tag`, or OUTCOME_UNKNOWN instead. A body that
 * wrote nothing gets BUSY there if the writes that it read were lost.
 */
KV_CHECK Status op_txn_held(Client *c, int timeout_ms, TxnBody body, void *arg, size_t out_start,
							uint64_t tag);
/* Like op_txn_held(), for a read that follows held writes. Statistics do not count it as a transaction. */
KV_CHECK Status op_read_held(Client *c, int timeout_ms, TxnBody body, void *arg, uint64_t tag);

/*
 * The following functions are called inside a body. Keys are internal, and keys and values are copied. An Entry, and
 * what its slices point to, is valid until the next call with this transaction. Deadlines are log time in ms, or 0 for
 * none. A deadline in the past deletes the key.
 */
/*
 * Returns the transaction's client. Its read is open, and op_scan() and op_count() see the transaction's writes, too.
 */
Client *txn_client(const Txn *t);
/* Returns the failure that has doomed the transaction, or OK. A body that could run for long should return it early. */
KV_CHECK Status txn_failure(const Txn *t);
/*
 * Dooms the transaction with the failure `st`, so that nothing is written even if the body ignores it. op_txn() returns
 * the first such failure. Returns `st`.
 */
Status txn_break(Txn *t, Status st);
/*
 * Call this at the end of a body of op_txn() whose transaction is the whole effect of its request. `answer` is logged,
 * so that a recall can find it (backend/outcome_log.h). The bytes are not copied. op_txn_held() does this by itself.
 */
void txn_set_answer(Txn *t, Slice answer);
/* Returns how many writes of keys the transaction's body has made so far. */
size_t txn_writes(const Txn *t);
/*
 * Says how full size limits treat the writes of a command, which it has made since txn_writes() returned `before`.
 * `rule` comes from the command's row in its table.
 */
void txn_set_rule_when_full(Txn *t, size_t before, WhenFull rule);
/* Returns the log time, in ms, by which this transaction decides whether something has expired. */
uint64_t txn_now(const Txn *t);
/*
 * Makes the transaction read only applied data from now on. Returns OK if that is possible at once. Returns RUN_AGAIN
 * if the body has relied on the tail, or has to see writes that its snapshot lacks. The body then has to return that
 * failure, and runs again.
 */
KV_CHECK Status txn_leave_tail(Txn *t);
/*
 * A body that will not write calls this first. It then waits for other clients' writes only if it follows writes of its
 * own client.
 */
KV_CHECK Status txn_only_reads(Txn *t);
/*
 * Call this before reading a key's past from the snapshot. It calls txn_leave_tail() if the snapshot may lack a write
 * of this client to the key.
 */
KV_CHECK Status txn_see_own_applied(Txn *t, Slice key);
/*
 * Call this before a scan of this key's slot. Returns CROSS_SHARD if keys are hashed and the transaction has another
 * slot.
 */
KV_CHECK Status txn_use_slot(Txn *t, Slice key);
/*
 * Gets a key's value and deadline. If this transaction wrote the key, its version is 0, and `created` may be 0, too.
 * Returns NOT_FOUND, with *e all zero, if the key is absent. Returns WRONG_TYPE if it is a collection, after which the
 * transaction may continue.
 */
KV_CHECK Status txn_get(Txn *t, Slice key, Entry *e);
/*
 * Like txn_get(), for a key of any type. If e->typed is set, the value is a collection's head. e->key is valid as long
 * as the transaction.
 */
KV_CHECK Status txn_get_any(Txn *t, Slice key, Entry *e);
/* Like txn_get_any(), for a body that needs no bytes of the value. They may be left out, as by op_peek_internal(). */
KV_CHECK Status txn_peek(Txn *t, Slice key, Entry *e);
/* Tells only whether the key exists. So another client's change of the value is no conflict. */
KV_CHECK Status txn_exists(Txn *t, Slice key, bool *there);
/*
 * Writes a value, which may point into an entry from txn_get(). Returns BATCH_TOO_LARGE if the transaction's writes
 * become too large.
 */
KV_CHECK Status txn_put(Txn *t, Slice key, Slice value, uint64_t expire_ms);
/*
 * Gives a key another value, and keeps its deadline and attributes. `old` is the key's entry from txn_get(), which is
 * all zero if the key is absent.
 */
KV_CHECK Status txn_replace(Txn *t, Slice key, const Entry *old, Slice value);
/* Like txn_replace(), for the head of a collection. Only backend/collection.h needs it. */
KV_CHECK Status txn_put_head(Txn *t, Slice key, const Entry *old, Slice head);
KV_CHECK Status txn_delete(Txn *t, Slice key);
/* Delete the keys with this prefix that the transaction has put itself. */
KV_CHECK Status txn_delete_own(Txn *t, Slice prefix, Cause cause);
/* Sets the deadline of an existing key, or removes it with 0. Returns NOT_FOUND if the key is absent. */
KV_CHECK Status txn_touch(Txn *t, Slice key, uint64_t expire_ms);
/*
 * Tries to add `step` to a number without reading it, so that other clients' increments cause no conflict. The new
 * value is later inserted, in decimal, where Client.out ends now. This usually returns false, and the caller then uses
 * txn_do().
 */
bool txn_add(Txn *t, Slice key, int64_t step);
/* Makes txn_add() return false from now on. This is for a body whose answers have to be complete when it ends. */
void txn_be_exact(Txn *t);
/*
 * Gives the following writes a later revision than those before. This is for a body that runs separate requests.
 * REQUIRES at most 255 calls. If the record cannot keep the revisions apart, the transaction ends with BAD_REQUEST, and
 * each request has to run alone.
 */
void txn_keep_order(Txn *t);
/*
 * Executes an operation of the log's format now, with its condition, on the data that the transaction sees. It sets
 * out->status, which also reports a failed condition, and out->number. The function itself fails if the operation
 * cannot be evaluated, or does not fit.
 */
KV_CHECK Status txn_do(Txn *t, const Op *op, WriteOutcome *out);
/*
 * The next write has this cause, and not that of the function that makes it. Returns `t`, so that it can stand in that
 * call: txn_put(txn_with_cause(t, CAUSE_APPEND), ...).
 */
Txn *txn_with_cause(Txn *t, Cause cause);
/*
 * Publishes a copy of a message (message_make()) together with the writes. Returns BATCH_TOO_LARGE if the messages
 * exceed one record, unless txn_may_be_large().
 */
KV_CHECK Status txn_publish(Txn *t, const Op *message);
/* Allows this attempt's keys to be in different hash slots, for a command that concerns all keys of this shard. */
void txn_allow_any_slot(Txn *t);
/* Returns true if the transaction may take more than one log record. */
bool txn_may_be_large(const Txn *t);
/*
 * Makes a transaction that exceeds one record fail with BATCH_TOO_LARGE, as a caller of txn_op_index() needs it. Call
 * this at the beginning of a body.
 */
void txn_keep_in_one_record(Txn *t);
/* The log time in the future as of which this attempt runs (rule V8), or 0. */
uint64_t txn_future_ms(const Txn *t);
/* For this long after its request began, a transaction's time limits begin again whenever it makes progress. */
#define TXN_PROGRESS_MS 120000
/*
 * Returns by how much a transaction or script may exceed its deadline. A node that forwards one has to wait that long.
 */
int txn_extra_time_ms(void);
typedef struct TxnProgress {
	/* The number of different keys that the transaction has used, plus the parts that it has written. */
	size_t items;
	/* When `items` last grew by a thousand, or 0 if it never did. */
	uint64_t at_ns;
} TxnProgress;
TxnProgress txn_progress(const Txn *t);
/*
 * Extends the transaction's time limits if it has made progress. For a large transaction it also renews the range lock
 * and checks for conflicts early, so it may fail. work_check() calls this.
 */
KV_CHECK Status txn_record_progress(Txn *t, uint64_t now_ns);
/* Makes any write of several records fail with BATCH_TOO_LARGE. This is for a caller that has a cheaper way. */
void txn_forbid_staging(Txn *t);
/*
 * Says that the last write of this key depends on no other key. If the body makes only such writes, its other reads are
 * not checked for conflicts.
 */
KV_CHECK Status txn_set_aside(Txn *t, Slice key);
/* Delete all in [start, end), as OP_DELETE_RANGE does. */
KV_CHECK Status txn_delete_range(Txn *t, Slice start, Slice end);
/*
 * Returns the offset of a key's version from the version that op_txn() reports. Call this at the end of a body, for a
 * key that the body has put.
 */
uint32_t txn_op_index(Txn *t, Slice key);

#endif
