/*
 * txn.h - what a transaction remembers: shared by txn.c (keys, commit) and txn_range.c (scans, counts).
 *
 * A transaction holds no locks, and the server learns of it only at the commit. Until then the client buffers the
 * writes, and notes the version of each key that it has read at its snapshot. The commit is one batch, which fails if
 * any of that has changed.
 */
#ifndef LIBKV_TXN_H
#define LIBKV_TXN_H

#include "common/key_table.h"
#include "libkv_internal.h"

typedef enum TxnWrite { WRITE_NOTHING, WRITE_PUT, WRITE_DELETE, WRITE_ADD } TxnWrite;

typedef struct TxnKey {
	Slice key; /* comes first: common/key_table.h */
	bool read;
	TxnWrite write;
	uint64_t version;
	uint64_t ttl_ms; /* as read, or as it will be */
	bool keep_ttl;
	kv_value value; /* WRITE_PUT */
	int64_t step;   /* WRITE_ADD: to a number that was not read */
} TxnKey;

struct kv_txn {
	kv_client *client;
	int database;
	Moment at;     /* of what was read */
	Buf first;     /* the key, or the start of the range, that was read first: it tells the shard */
	KeyTable keys; /* TxnKey[] */
	ARRAY_OF(struct TxnRange) ranges; /* of txn_range.c */
	uint64_t run;                     /* rises with each commit and rollback, which end its iterators */
};

/* Before a read of this key, or from it on. CROSS_SHARD: earlier reads were of another shard or slot. */
KV_CHECK Status txn_before_read(kv_txn *t, Slice key);

/* Append the checks of the ranges that were read. */
KV_CHECK Status txn_add_ranges(const kv_txn *t, kv_batch *b);
void txn_forget_ranges(kv_txn *t);

#endif
