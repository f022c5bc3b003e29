/*
 * txn.h - transactions: reads and writes that happen at one moment, or not at all.
 *
 * Transactions are optimistic. The *body*, a callback, reads one snapshot, the records that are logged but not yet
 * applied (the *tail*, storage/ahead.h), and its own writes, which stay in memory. At the end these become one log
 * record, or several for a very large transaction. They enter the log only if no key that the body read has been
 * written since; else the body runs again. Where that cannot be checked before, the record gets a condition for each
 * such key. A body that wrote nothing needs no record. Correctness needs no locks, but after a conflict transactions
 * queue for the key (take *turns*, ops/contention_lock.h), so that they do not fail again and again.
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
 * Answers of a transaction wait in memory until it is written. Bodies give up with BATCH_TOO_LARGE at so many bytes: a
 * few thousand short requests could ask for any amount.
 */
#define TXN_ANSWERS_MAX ((size_t) 128 << 20)

/* The turns that transactions take at one key; postmaster, before fork. */
size_t contention_locks_shmem_size(void);
void contention_locks_shmem_init(void *mem);

typedef struct Txn Txn;
/* Not OK ends the transaction, nothing is written, and op_txn() gives it back. */
typedef Status (*TxnBody)(Txn *t, void *arg);

/*
 * Run a transaction. REQUIRES that no writes of the client wait (op_write_commit()); a read that is open may end.
 * *version (may be NULL): of its first operation, 0 if it wrote nothing.
 * Not OK: `out` is as before the call. What the body gave, or: NOT_LEADER, TIMEOUT, NO_SPACE, BATCH_TOO_LARGE,
 * CROSS_SHARD (hashed keys have to share a slot) and BUSY (others changed what it read, again and again): certainly not
 * done. OUTCOME_UNKNOWN. In a process with many clients, a request whose body writes is handed to a worker process.
 */
KV_CHECK Status op_txn(Client *c, int timeout_ms, TxnBody body, void *arg, uint64_t *version);
/*
 * The same without waiting for the commit, so that the client's next transaction shares its sync. REQUIRES
 * op_write_submit(). If it is OK, the answer from `mark` on may have been taken out of Client.out. Then
 * op_write_commit() gives it to Protocol.answer_write(), with `tag`, or OUTCOME_UNKNOWN in its place. A body that
 * wrote nothing gets BUSY there if what it read was lost.
 */
KV_CHECK Status op_txn_held(Client *c, int timeout_ms, TxnBody body, void *arg, size_t mark, uint64_t tag);
/* The same for a read that follows held writes. Statistics do not count it as a transaction. */
KV_CHECK Status op_read_held(Client *c, int timeout_ms, TxnBody body, void *arg, uint64_t tag);

/*
 * Inside of a body. Keys are internal; keys and values are copied. An Entry, and what its slices point to, lives until
 * the next call with this transaction. Deadlines are log time in ms, 0 for none; one that is over deletes.
 */
/* The client whose transaction it is. Its read is open: op_scan() and op_count() see the own writes, too. */
Client *txn_client(const Txn *t);
/* Not OK: a call has failed so that nothing will be written. A body that could go on for long gives it back. */
KV_CHECK Status txn_failure(const Txn *t);
/* Nothing is written, whatever the body makes of this failure. op_txn() gives the first one. Returns `st`. */
Status txn_break(Txn *t, Status st);
/*
 * At the end of a body of op_txn(): the transaction is the whole effect of its request, and this is what a recall needs
 * for the answer (backend/outcome_log.h). The bytes are not copied. op_txn_held() does this by itself.
 */
void txn_set_answer(Txn *t, Slice answer);
/* How many writes of keys the body has made so far. */
size_t txn_writes(const Txn *t);
/* A command has made the writes since txn_writes() was `before`, and its row says this about full size limits. */
void txn_note_when_full(Txn *t, size_t before, WhenFull rule);
/* The time that decides here whether something has expired, log time in ms. */
uint64_t txn_now(const Txn *t);
/* From now on read only what is applied. Not OK: give it back, the body runs again. */
KV_CHECK Status txn_leave_tail(Txn *t);
/* A body that will not write calls this first. It then waits for others' writes only if it follows its client's own. */
KV_CHECK Status txn_only_reads(Txn *t);
/* Before a look at the key's past in the snapshot: txn_leave_tail() if that may lack a write of this client. */
KV_CHECK Status txn_see_own_applied(Txn *t, Slice key);
/* Before a walk over the slot of this key: CROSS_SHARD if keys are hashed, and the transaction has another slot. */
KV_CHECK Status txn_use_slot(Txn *t, Slice key);
/*
 * The value and its deadline. Its version is 0 if this transaction wrote it, and so may `created` be. NOT_FOUND, with
 * *e all zero. WRONG_TYPE: the key is a collection, and the transaction may go on.
 */
KV_CHECK Status txn_get(Txn *t, Slice key, Entry *e);
/* The same for a key of any type: if e->typed, the value is a head. e->key lives as long as the transaction. */
KV_CHECK Status txn_get_any(Txn *t, Slice key, Entry *e);
/* The same for a body that needs no bytes of the value: op_peek_internal(). */
KV_CHECK Status txn_peek(Txn *t, Slice key, Entry *e);
/* Only whether there is a value: the transaction goes through although others change it meanwhile. */
KV_CHECK Status txn_exists(Txn *t, Slice key, bool *there);
/* The value may lie in what txn_get() gave. BATCH_TOO_LARGE: all that it writes does not fit into a record. */
KV_CHECK Status txn_put(Txn *t, Slice key, Slice value, uint64_t expire_ms);
/* Another value for `old`, which txn_get() has given for this key (all zero if it is absent). All else of it stays. */
KV_CHECK Status txn_replace(Txn *t, Slice key, const Entry *old, Slice value);
/* The same for the head of a collection. Only backend/collection.h needs it. */
KV_CHECK Status txn_put_head(Txn *t, Slice key, const Entry *old, Slice head);
KV_CHECK Status txn_delete(Txn *t, Slice key);
/* Delete the keys with this prefix that the transaction has put itself. */
KV_CHECK Status txn_delete_own(Txn *t, Slice prefix, Cause cause);
/* Another deadline, or none, for the value that is there. NOT_FOUND: there is none. */
KV_CHECK Status txn_touch(Txn *t, Slice key, uint64_t expire_ms);
/*
 * Add to a number that this transaction does not need to know: others may do the same meanwhile, and nobody is late.
 * Its new value will stand, in decimal, where Client.out ends now. False, as a rule: use txn_do().
 */
bool txn_add(Txn *t, Slice key, int64_t step);
/* For a body whose answers have to be whole when it ends: txn_add() says no. */
void txn_be_exact(Txn *t);
/*
 * For a body that runs separate requests: the writes from here on get a later revision than those before. REQUIRES at
 * most 255 calls. BAD_REQUEST ends the transaction if its record cannot keep them apart; then run each request alone.
 */
void txn_keep_order(Txn *t);
/*
 * An operation as a record would hold it, here and now: its condition and what it does go by what the transaction sees.
 * out: `status` (also of a condition that does not hold) and `number`. Not OK: it can't be judged, or does not fit.
 */
KV_CHECK Status txn_do(Txn *t, const Op *op, WriteOutcome *out);
/*
 * The next write has this cause, and not that of the function that makes it. Returns `t`, so that it can stand in that
 * call: txn_put(txn_with_cause(t, CAUSE_APPEND), ...).
 */
Txn *txn_with_cause(Txn *t, Cause cause);
/* Publish a message (message_make()) together with the writes. It is copied. BATCH_TOO_LARGE, OUT_OF_MEMORY. */
KV_CHECK Status txn_publish(Txn *t, const Op *message);
/* The keys of this run may be in different slots, because the command is about all that this shard has. */
void txn_allow_any_slot(Txn *t);
/* May it exceed one record? That needs feature level 8. */
bool txn_may_be_large(const Txn *t);
/* At the beginning of a body: BATCH_TOO_LARGE instead, as a caller of txn_place() needs it. */
void txn_keep_in_one_record(Txn *t);
/* The log time in the future as of which this attempt runs (rule V8), or 0. */
uint64_t txn_future_ms(const Txn *t);
/* Within so long after its request began, a transaction's time limits begin again whenever it makes progress. */
#define TXN_PROGRESS_MS 120000
/* So much longer than its deadline a transaction or script may take. A node that forwards it has to wait for that. */
int txn_extra_time_ms(void);
typedef struct TxnProgress {
	size_t items;   /* the different keys that it has used, and the parts that it has written */
	uint64_t at_ns; /* when they last grew by a thousand; 0: never */
} TxnProgress;
TxnProgress txn_progress(const Txn *t);
/* For work_check(). */
KV_CHECK Status txn_note_progress(Txn *t, uint64_t now_ns);
/* BATCH_TOO_LARGE instead of any write of several records, for a caller that has a cheaper way. */
void txn_forbid_staging(Txn *t);
/* The key's last write depends on no other key. If the body makes only such writes, its other reads are not checked. */
KV_CHECK Status txn_set_aside(Txn *t, Slice key);
/* Delete all in [start, end), as OP_DELETE_RANGE does. */
KV_CHECK Status txn_delete_range(Txn *t, Slice start, Slice end);
/*
 * At the end of a body, for a key that it has put: the version that op_txn() gives, plus this, will be the key's.
 */
uint32_t txn_place(Txn *t, Slice key);

#endif
