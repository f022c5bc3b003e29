/*
 * tail_index.h - finds the operations on a key in the newest part of a leader's log.
 *
 * Transactions *read ahead*: they see writes that are logged but not yet applied, the *tail*. So the next update of a
 * key need not wait for the sync of the last one (storage/ahead.h). The store does not have these writes yet.
 *
 * The index knows every operation on a client's key in [from, end) of the log. Only transactions that read ahead extend
 * it, so plain writes do not pay for it. Extending takes the lock TAIL_INDEX; searching takes none.
 */
#ifndef STORAGE_TAIL_INDEX_H
#define STORAGE_TAIL_INDEX_H

#include "common/hash.h"
#include "shard/ownership.h"
#include "storage/wal.h"

/* The number of operations that the index can contain. It is a power of two. */
#define TAIL_NODES 32768

/* How the result of an operation can be known before it is applied (rule X2). */
typedef enum TailKind {
	/* The result is in the operation itself. */
	TAIL_PLAIN,
	/* The result follows from the operation and the key's previous entry. */
	TAIL_DERIVED,
	/* Only applying the operation tells the result. */
	TAIL_OPAQUE
} TailKind;

/* An operation that tail_index_next() has found. Zero-initialise it to begin a search. */
typedef struct TailOp {
	/* The log position of the operation's first byte. */
	Lsn at;
	uint64_t version;
	TailKind kind;
	/* The number of the index node at which the search continues. */
	uint64_t older;
} TailOp;

size_t tail_index_shmem_size(void);
void tail_index_shmem_init(void *mem);

static inline uint64_t
tail_index_hash(Slice key)
{
	return hash64(key.data, key.len, 0);
}

/*
 * Returns true for the steps of a move that change no served key, no version and not the log time. They come all the
 * time during a move.
 */
static inline bool
tail_step_is_harmless(uint8_t step)
{
	return step == STEP_COPY || step == STEP_KEEP || step == STEP_PASSED || step == STEP_PACE;
}

/*
 * Indexes the records that are inserted, and returns the end of the index, which is at least `from`. The caller will
 * search from `from` on, a record boundary that is applied or was returned here before. Ask tail_index_covers() after
 * the search.
 */
Lsn tail_index_extend(uint32_t generation, Lsn from);
/* Finds the next older operation in [from, to) whose key has this hash. Returns false if there is none. */
bool tail_index_next(uint64_t hash, Lsn from, Lsn to, TailOp *op);
/*
 * Returns true if the index has all operations from this position on, in the log of this generation. Call this after a
 * search, to know that it missed nothing (rules X3 and X6).
 */
bool tail_index_covers(uint32_t generation, Lsn from);
/* Returns the highest log time of the records that were indexed. */
uint64_t tail_index_time(void);

#endif
