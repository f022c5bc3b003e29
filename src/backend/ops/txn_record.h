/*
 * txn_record.h - turns what a transaction has read and written into the operations of a log record.
 *
 * Transactions are optimistic: one may take effect only if the keys that it read are unchanged. As a rule the leader
 * checks that beforehand, and logs only the writes, the *effects*. The next transaction can build on those without
 * waiting for the sync. Where the leader cannot tell, the record also gets conditions on the keys that were read, which
 * are evaluated when it is applied. An operation's *place* is its number within the record, a *sum* is the result of an
 * increment, and the client's *run* is its buffer for the next record.
 */
#ifndef BACKEND_TXN_RECORD_H
#define BACKEND_TXN_RECORD_H

#include "txn_view.h"

/* Its writes at their places, without conditions. False: only apply knows the result of one, or no memory. */
bool record_encode_effects(const Txn *t, Buf *body, uint32_t *count);
/* Give each operation its place. *writes: does it change anything? Returns how many they are. */
uint32_t record_number_ops(Txn *t, bool *writes);
/* The record is applied: what came out for the keys whose sums are wanted. Their entries hold the very text. */
KV_CHECK Status record_read_sums(void *arg, uint64_t version);
/* Put these sums into Client.out. */
KV_CHECK Status record_tell_sums(const Txn *t);
/* The record with its conditions becomes the client's run. That checks permissions, shards and sizes. */
KV_CHECK Status record_make_run(Txn *t, uint32_t n, int timeout_ms);
/* The steps of that, for a caller that adds the operations itself. */
KV_CHECK Status record_begin_run(const Txn *t, const WriteOptions *o);
KV_CHECK Status record_each_range(const Txn *t, TxnOpVisit visit, void *arg);
KV_CHECK Status record_end_run(const Txn *t, const WriteOptions *o);
/* Add the keys that it has read to `check`: those that it writes, or the others. */
KV_CHECK Status record_add_read_keys(const Txn *t, RangeCheck *check, bool written);
/*
 * The limits of a record are for writes. So very many keys that are only read are checked as ranges are, before the
 * log. `n` is the number of operations with them.
 */
KV_CHECK Status record_move_checks_apart(Txn *t, uint32_t n);
/* If all its writes are set aside, it is one that only reads, and other clients may change what it has read. */
KV_CHECK Status record_forget_reads(Txn *t);

#endif
