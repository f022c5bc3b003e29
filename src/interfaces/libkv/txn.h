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
	/* This has to be the first member, as common/key_table.h requires. */
	Slice key;
	bool read;
	TxnWrite write;
	uint64_t version;
	/* The TTL that was read, or the one that the transaction's write will set. */
	uint64_t ttl_ms;
	bool keep_ttl;
	/* For WRITE_PUT, the new value. */
	kv_value value;
	/* For WRITE_ADD, the amount to add to a number that the transaction has not read. */
	int64_t step;
} TxnKey;

struct kv_txn {
	kv_client *client;
	int database;
	/* The snapshot and the shard of the transaction's reads. */
	Moment at;
	/* The key, or the start of the range, that was read first. Later reads have to be on its shard. */
	Buf first;
	/* A TxnKey for each key that was read or written. */
	KeyTable keys;
	/* The ranges that were scanned or counted (txn_range.c). */
	ARRAY_OF(struct TxnRange) ranges;
	/* The number of the attempt. It rises with each commit and rollback, which invalidates the attempt's iterators. */
	uint64_t run;
};

/*
 * Call this before reading a key, or a range that starts at it. Returns CROSS_SHARD if earlier reads were on another
 * shard or slot, and USAGE if the handle has changed its database.
 */
KV_CHECK Status txn_before_read(kv_txn *t, Slice key);

/* Append the checks of the ranges that were read. */
KV_CHECK Status txn_add_ranges(const kv_txn *t, kv_batch *b);
void txn_forget_ranges(kv_txn *t);

#endif
