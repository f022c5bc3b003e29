/*
 * tail_index.h - finds the operations on a key in the newest part of a leader's log.
 *
 * Transactions *read ahead*: they see writes that are logged but not yet applied, the *tail*. So the next update of a
 * key need not wait for the sync of the last one (storage/ahead.h). The store does not have these writes yet.
 *
 * The index knows every operation on a client's key in [from, end) of the log. Only those who read ahead extend it, so
 * plain writes do not pay for it. Extending takes the lock TAIL_INDEX; searching takes none.
 */
#ifndef STORAGE_TAIL_INDEX_H
#define STORAGE_TAIL_INDEX_H

#include "common/hash.h"
#include "shard/ownership.h"
#include "storage/wal.h"

#define TAIL_NODES 32768 /* operations that the index holds; a power of two */

/* How the result of an operation can be known before it is applied (rule X2). */
typedef enum TailKind {
	TAIL_PLAIN,   /* it is in the operation */
	TAIL_DERIVED, /* it follows from the operation and the key's entry before it */
	TAIL_OPAQUE   /* only apply knows it */
} TailKind;

/* An operation that was found. Zero-initialise it to begin a search. */
typedef struct TailOp {
	Lsn at; /* of its first byte */
	uint64_t version;
	TailKind kind;
	uint64_t older; /* where the search goes on */
} TailOp;

size_t tail_index_shmem_size(void);
void tail_index_shmem_init(void *mem);

static inline uint64_t
tail_index_hash(Slice key)
{
	return hash64(key.data, key.len, 0);
}

/* These steps come all the time during a move. They change neither keys that are served, nor versions, nor the time. */
static inline bool
tail_step_is_harmless(uint8_t step)
{
	return step == STEP_COPY || step == STEP_KEEP || step == STEP_PASSED || step == STEP_PACE;
}

/*
 * Index what is inserted. `from` is a record boundary from which on the caller will search; it is applied, or was
 * returned here before. Returns the end of the index, at least `from`. Ask tail_index_covers() after the search.
 */
Lsn tail_index_extend(uint32_t generation, Lsn from);
/* The next older operation in [from, to) whose key has this hash. False: there is none. */
bool tail_index_next(uint64_t hash, Lsn from, Lsn to, TailOp *op);
/* After a search: did it see all operations from this position on, in the log of this generation (rules X3, X6)? */
bool tail_index_covers(uint32_t generation, Lsn from);
/* The highest time stamp of the records that were indexed. */
uint64_t tail_index_time(void);

#endif
