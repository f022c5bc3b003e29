/*
 * chain.h - one atomic write in several records of the log. src/storage/chain/README.md has the account.
 *
 * A record has to fit into the log's ring buffer and into a memtable, but a transaction may be larger than both. So it
 * is cut into adjacent records, a *chain*. Each record is one atomic *group* of operations. It begins with an OP_CHAIN,
 * whose value is where the chain starts and where it will end. The chain takes effect with its last record. It is void
 * if any other record comes first, or if one of its conditions fails.
 *
 * An OP_CHAIN with two zeros is alone in its record, and says that other writers may use the log again.
 */
#ifndef STORAGE_CHAIN_H
#define STORAGE_CHAIN_H

#include "storage/op.h"
#include "storage/wal.h"

/* The operations of one chain take at most so many bytes. */
#define CHAIN_BYTES_MAX ((size_t) 2 << 30)

/* The positions [start, end) of a chain's records. `start` is the revision of the write. */
typedef struct ChainSpan {
	Lsn start, end;
} ChainSpan;

/* ---- chain_format.c */

#define CHAIN_KEY "\0chain"
#define CHAIN_OP_SIZE (OP_HEADER_SIZE + sizeof CHAIN_KEY - 1 + sizeof(ChainSpan))

KV_CHECK Status chain_encode_op(Buf *body, ChainSpan span);
bool chain_op_is_sound(const Op *op);

static inline bool
chain_has_op(const WalRecord *record)
{
	return record->header.kind == WAL_WRITE && record->body.len >= CHAIN_OP_SIZE &&
		   op_header_kind(record->body.data) == OP_CHAIN;
}

/* The span in the value of an OP_CHAIN, or of the entry that it leaves. */
static inline ChainSpan
chain_decode_span(const uint8_t *value)
{
	return (ChainSpan){ get_u64(value), get_u64(value + sizeof(Lsn)) };
}

/* The chain to which a record belongs. Its start is 0 if there is none. */
static inline ChainSpan
chain_of_record(const WalRecord *record)
{
	return chain_has_op(record) ? chain_decode_span(record->body.data + CHAIN_OP_SIZE - sizeof(ChainSpan))
								: (ChainSpan){ 0 };
}

/* ---- chain_apply.c */

/* Within a read: the chain with start < position < end, if it has taken effect. Otherwise out->start is 0. */
KV_CHECK Status chain_around(Lsn position, ChainSpan *out);
/* How far apply has read the log. That is beyond kvstore_applied() while a chain is not complete. */
Lsn kvstore_taken(void);
/* After the replay of a log that nothing will continue: a chain at its end is void. */
void chain_abandon_at_end(void);

/* ---- chain_submit.c */

typedef struct ChainCut {
	size_t end; /* of the record's operations in Submission.body */
	uint32_t ops;
	size_t weight;
} ChainCut;

/* Submission.chain. The body is one group. */
typedef struct ChainPlan {
	ARRAY_OF(ChainCut) cuts; /* one for each record */
	/* Called repeatedly until other writers are stopped, so that check() has little left to do. */
	Status (*prepare)(void *arg);
	/* Called when they are stopped, and all the log is applied. Is the write still right, and what is its time? */
	Status (*check)(void *arg, uint64_t *stamp);
	void *arg;
} ChainPlan;

/* The body has got a further operation of so many bytes. `touched` is the length of the value of an OP_TOUCH. */
KV_CHECK Status chain_plan_add(ChainPlan *plan, size_t bytes, size_t touched);
/*
 * On a leader: what a read has to wait for, if the log is committed up to `commit`. That is less while `commit` lies
 * within a chain, because no node shows any of it yet.
 */
Lsn chain_visible_end(Lsn commit);

/* ---- chain_space.c, which explains the unit of room. 0 stands for a room that is not known. */

uint64_t chain_own_room(void);
/* So many bytes of that are only for deletions. It depends on the node's own disk_reserve. */
uint64_t chain_own_reserve(void);

typedef struct ChainRoom {
	uint64_t for_deletions;
	uint64_t for_writes; /* without the reserve */
} ChainRoom;
/* On a leader: no chain begins that needs more. */
void chain_set_followers_room(ChainRoom room);

#endif
