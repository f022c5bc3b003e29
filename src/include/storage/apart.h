/*
 * apart.h - the keys of the latest requests that this node has refused because they were in different shards.
 *
 * A transaction needs all its keys in one shard, so a rebalance may break a program. kvctl shard refusals shows the
 * operator which keys to bring together again, from a list in shared memory. *Independent* keys are those for which the
 * operator lets commands such as MSET run per shard.
 *
 * Many such failures never reach a client, because the request is then divided or routed again. So a backend first
 * records the keys with apart_expect(), and they enter the list only if that error is really sent.
 */
#ifndef STORAGE_APART_H
#define STORAGE_APART_H

#include "common/cut.h"

typedef struct ApartKeys {
	/* The wall-clock time of the refusal. */
	uint64_t time_ms;
	/* True if both keys were under prefixes that the operator has declared independent. */
	bool independent;
	/* The two keys. If both are equal, they stand for all keys with that prefix. */
	Cut key[2];
} ApartKeys;

typedef ARRAY_OF(ApartKeys) ApartKeysArray;

size_t apart_shmem_size(void);
void apart_shmem_init(void *mem);

/*
 * Records that the failure in status_detail() is about these two keys, which are in different shards. `breaks` says
 * that the failure has broken a transaction, whose end reports it again.
 */
void apart_expect(Status code, const Cut key[2], bool breaks);
/*
 * Call this when an error is sent to a client. If apart_expect() has announced this error, its keys enter the list of
 * refusals. Returns the code under which the error is counted, or OK if it is counted later.
 */
Status apart_record_answer(Status code, bool in_transaction);

bool apart_are_independent(const Cut key[2]);
KV_CHECK Status apart_encode(Buf *out);
/*
 * Decodes the output of apart_encode(), and appends an ApartKeys to `list` for each pair. Returns BAD_REQUEST if the
 * bytes are invalid.
 */
KV_CHECK Status apart_decode(Slice bytes, ApartKeysArray *list);

#endif
