/*
 * txn_record.h - turns what a transaction has read and written into the operations of a log record.
 *
 * Transactions are optimistic: one may take effect only if the keys that it read are unchanged. As a rule the leader
 * checks that beforehand, and logs only the writes, the *effects*. The next transaction can build on those without
 * waiting for the sync. Where the leader cannot tell, the record also gets conditions on the keys that were read, which
 * are evaluated when it is applied. A *sum* is the result of an increment, and the client's *run* is its buffer for the
 * next record.
 */
#ifndef BACKEND_TXN_RECORD_H
#define BACKEND_TXN_RECORD_H

#include "txn_view.h"

/*
 * Encodes the transaction's writes into `body` in their numbered order, without conditions. Returns false if the result
 * of one is known only at apply, if memory runs out, or if the keys are not in the order of their groups
 * (txn_keep_order()).
 */
bool record_encode_effects(const Txn *t, Buf *body, uint32_t *count);
/*
 * Gives each operation its index in the record, and returns their count. Operations on the parts of collections are
 * left out. *writes tells whether any changes something.
 */
uint32_t record_number_ops(Txn *t, bool *writes);
/*
 * Reads the results of the increments in Txn.sums after the record was applied at `version`, and stores each as text in
 * its TxnKey. `arg` is the Txn.
 */
KV_CHECK Status record_read_sums(void *arg, uint64_t version);
/* Inserts the results of increments that record_read_sums() has read into the answer in Client.out. */
KV_CHECK Status record_tell_sums(const Txn *t);
/*
 * Encodes the transaction's `n` operations with their conditions into Client.run, which checks permissions, shards and
 * sizes.
 */
KV_CHECK Status record_make_run(Txn *t, uint32_t n, int timeout_ms);
/* These three are the steps of record_make_run(), for a caller that adds the operations itself. */
KV_CHECK Status record_begin_run(const Txn *t, const WriteOptions *o);
KV_CHECK Status record_each_range(const Txn *t, TxnOpVisit visit, void *arg);
KV_CHECK Status record_end_run(const Txn *t, const WriteOptions *o);
/*
 * Adds the keys that the transaction has read to `check`: with `written` those that it also writes, else the others.
 * The others are left out once Txn.checks_apart is set.
 */
KV_CHECK Status record_add_read_keys(const Txn *t, RangeCheck *check, bool written);
/*
 * If the record would have very many operations, or the keys that are only read very many bytes, has those keys checked
 * like ranges, before the insertion, so that they do not count against the limits of a record. `n` is the number of
 * operations including these keys.
 */
KV_CHECK Status record_move_checks_apart(Txn *t, uint32_t n);
/*
 * Drops the checks of the scanned ranges and of the keys that were only read, so that other clients may change those.
 * That happens only if txn_set_aside() has marked all written keys, and the transaction deletes no range and publishes
 * nothing. The writes and their conditions stay.
 */
KV_CHECK Status record_forget_reads(Txn *t);

#endif
