/*
 * joining.h - records which keys clients use together, so that these keys can be kept in one shard.
 *
 * An atomic operation needs all its keys in one shard. A new shard boundary between them would break a program that has
 * worked so far. So transactions and atomic batches report their keys to storage/joined.h. Those of etcd's API do not,
 * and a sharded server refuses that API. A *join* is such a record of keys that belong together, and has nothing to do
 * with SQL.
 */
#ifndef BACKEND_JOINING_H
#define BACKEND_JOINING_H

#include "backend/txn.h"
#include "common/cut.h"

/* Says that the transaction has several keys only for speed, so they need not be kept in one shard. */
void txn_join_nothing(Txn *t);
/*
 * Records that a Redis command has run in the transaction. The transaction's joins are simple (shard/joins.h) if all of
 * its commands are.
 */
void txn_join_command(Txn *t, bool simple);
/*
 * Records a client's key that the request names. It has to be in the transaction's shard even if the body ignores it.
 */
void txn_join_named(Txn *t, uint8_t space, Slice key);
/*
 * Records all keys that the transaction has read, watched or written as belonging together. Call this after the body.
 * It does nothing for op_read_held(), or after txn_join_nothing() or txn_allow_any_slot().
 */
void txn_join_used(Txn *t);
/* Records that one command needs both of these keys, as the client gave them, in one shard. */
void op_join_pair(uint8_t space, Slice one, Slice other);
/* Records that the keys of an atomic write belong together. Call this before op_write_end(), outside transactions. */
void op_join_batch(const Client *c);
/* Like op_join_batch(), for MSET and MSETNX, which never count as a bulk load. */
void op_join_mset(const Client *c);
/*
 * Records that the failure `st` was raised because these two keys are in different shards. Equal arguments stand for
 * the keys with that prefix. If the failure reaches the client, it counts as CROSS_SHARD, and the keys are remembered
 * (storage/apart.h). Nothing is recorded unless the client may read or write both keys. Returns st.
 */
KV_CHECK Status op_record_apart(Status st, Cut one, Cut other);
/* Appends the tables "rules" and "refusals" of SHARD_MAP. It ends the read, and asks all nodes. */
KV_CHECK Status op_show_apart(Client *c, Buf *rules, Buf *refusals);

#endif
