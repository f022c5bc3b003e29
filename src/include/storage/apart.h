/*
 * apart.h - the keys of the latest requests that this node has refused because they were in different shards.
 *
 * A transaction needs all its keys in one shard, so a rebalance may break a program. kvctl shard refusals shows the
 * operator which keys to bring together again, from a list in shared memory. *Independent* keys are those for which the
 * operator lets commands such as MSET run per shard.
 *
 * Many such failures never reach a client, because the request is then divided or routed again. So a backend first
 * notes the keys with apart_expect(), and they enter the list only if that error is really sent.
 */
#ifndef STORAGE_APART_H
#define STORAGE_APART_H

#include "common/cut.h"

typedef struct ApartKeys {
	uint64_t time_ms; /* by the wall clock */
	bool independent; /* both were */
	Cut key[2];       /* twice the same: all keys with that prefix */
} ApartKeys;

size_t apart_shmem_size(void);
void apart_shmem_init(void *mem);

/* The failure in status_detail() is about these keys. breaks: it has broken a transaction, whose end repeats it. */
void apart_expect(Status code, const Cut key[2], bool breaks);
/* An error is answered. Returns the code under which it counts, or OK if it counts later. */
Status apart_note_answer(Status code, bool in_transaction);

bool apart_are_independent(const Cut key[2]);
KV_CHECK Status apart_encode(Buf *out);
/* Appends ApartKeys[]. BAD_REQUEST. */
KV_CHECK Status apart_decode(Slice bytes, Buf *list);

#endif
