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

/* The most bytes that the operations of one chain may take. */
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

/* Decodes the span in the value of an OP_CHAIN, or of the entry that the operation leaves. */
static inline ChainSpan
chain_decode_span(const uint8_t *value)
{
	return (ChainSpan) { get_u64(value), get_u64(value + sizeof(Lsn)) };
}

/* Returns the span of the chain to which a record belongs. Its start is 0 if the record is in no chain. */
static inline ChainSpan
chain_of_record(const WalRecord *record)
{
	return chain_has_op(record) ? chain_decode_span(record->body.data + CHAIN_OP_SIZE - sizeof(ChainSpan))
								: (ChainSpan) { 0 };
}

/* ---- chain_apply.c */

/*
 * Sets *out to the chain with start < position < end, if that chain has taken effect. Otherwise out->start is 0.
 * REQUIRES an open read.
 */
KV_CHECK Status chain_around(Lsn position, ChainSpan *out);
/* Returns how far apply has read the log. That is beyond kvstore_applied() while a chain is not complete. */
Lsn kvstore_taken(void);
/* Discards an incomplete chain at the end of the log. Call this after replaying a log that nothing will continue. */
void chain_abandon_at_end(void);

/* ---- chain_submit.c */

typedef struct ChainCut {
	/* The offset in Submission.body at which this record's operations end. */
	size_t end;
	uint32_t ops;
	size_t weight;
} ChainCut;

/* Says how a large write is cut into records, for Submission.chain. The submitted body is one atomic group. */
typedef struct ChainPlan {
	/* There is one cut for each record. */
	ARRAY_OF(ChainCut) cuts;
	/* Called repeatedly until other writers are stopped, so that check() has little left to do. */
	Status (*prepare)(void *arg);
	/*
	 * Called when other writers are stopped and all of the log is applied. It fails if the write is no longer valid,
	 * and otherwise sets *log_time to the write's log time.
	 */
	Status (*check)(void *arg, uint64_t *log_time);
	void *arg;
} ChainPlan;

/*
 * Extends the plan by one more operation, whose encoded size is `bytes`. For an OP_TOUCH, `touched` is the length of
 * the key's value.
 */
KV_CHECK Status chain_plan_add(ChainPlan *plan, size_t bytes, size_t touched);
/*
 * Returns the position for which a read on the leader has to wait, if the log is committed up to `commit`. That is less
 * than `commit` while it lies within a chain, because no node shows any of the chain yet.
 */
Lsn chain_visible_end(Lsn commit);

/* ---- chain_space.c, which explains the unit of room. A room of 0 is not known. */

typedef struct ChainRoom {
	uint64_t for_deletions;
	/* The room without the reserve that only deletions may use. */
	uint64_t for_writes;
} ChainRoom;
/* Tells the leader how much disk room its followers have. It begins no chain that needs more. */
void chain_set_followers_room(ChainRoom room);

#endif
