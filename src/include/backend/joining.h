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

/* The transaction has several keys only to be faster, and could as well span shards. */
void txn_join_nothing(Txn *t);
/* A Redis command has run in it. Its joins are simple (shard/joins.h) if all its commands are. */
void txn_join_command(Txn *t, bool simple);
/* The request names this client's key, which therefore has to be here even if the body does not use it. */
void txn_join_named(Txn *t, uint8_t space, Slice key);
/* After the body: all that it has read, watched or written. */
void txn_join_used(Txn *t);
/* One command needs both of these client's keys in one shard. */
void op_join_pair(uint8_t space, Slice one, Slice other);
/* Before op_write_end() of a client's atomic write that is no transaction. */
void op_join_batch(const Client *c);
/* The same for MSET and MSETNX, which never count as a bulk load. */
void op_join_mset(const Client *c);
/*
 * The failure `st` was just raised because these keys are apart; twice the same: the keys with that prefix. If it
 * reaches the client, it counts as CROSS_SHARD, and the keys are kept (storage/apart.h). Returns st.
 */
KV_CHECK Status op_note_apart(Status st, Cut one, Cut other);
/* Appends the tables "rules" and "refusals" of SHARD_MAP. It ends the read, and asks all nodes. */
KV_CHECK Status op_show_apart(Client *c, Buf *rules, Buf *refusals);

#endif
