/*
 * shard_internal.h - what the engine's other files use of shards and moves.
 *
 * A shard's *table* says which key ranges it owns, and a *move* hands a range to another shard. Each *step* of a move
 * is a logged operation, so all replicas agree on the owner. The process that applies the log, under the lock APPLY,
 * calls these functions for it. Compaction asks here which deletions the target of a move has yet to copy.
 */
#ifndef STORAGE_MOVE_SHARD_INTERNAL_H
#define STORAGE_MOVE_SHARD_INTERNAL_H

#include "storage/kvstore.h"
#include "storage/lsm.h"
#include "storage/memtable.h"
#include "storage/op.h"
#include "storage/shard.h"

/* ---- shard.c */
/* Most bytes of the table as it is stored. */
#define SHARD_VALUE_MAX (20 + OWNERSHIP_RANGES_MAX * (61 + CUT_BYTES_MAX) + OWNERSHIP_BASES_MAX * 16)
/* mem: for sizeof(Ownership), of any contents. */
void shard_shmem_init(void *mem);
/* Start: publish the table that memtables and tables have. */
KV_CHECK Status shard_open(void);
/* What applying an OP_SHARD comes to, besides what it has changed already. */
typedef struct ShardEffect {
	bool copies;   /* the operations of its group are to be done */
	uint64_t time; /* log time behind the record is at least this */
} ShardEffect;
/* Most that it puts into the memtable besides the bytes of its record: the table, and a deletion. */
#define SHARD_APPLY_MAX (SHARD_VALUE_MAX + 2 * (16 + MEMTABLE_ENTRY_OVERHEAD))
/*
 * REQUIRES APPLY, after apply_begin(), nothing in the batch. Judge an OP_SHARD, carry it out, and publish the new table
 * if there is one. CORRUPT: not known to this release.
 */
KV_CHECK Status shard_apply(const Op *op, uint64_t version, uint64_t now_ms, ShardEffect *out);
/* REQUIRES APPLY. A key of the system keyspace is written: backends must see whether it is the map of shards. */
void shard_map_apply(Slice key, uint64_t version);

/*
 * Compaction worker: deletions that have to stay, since a range is being copied; valid until the next call. Taken after
 * the oldest snapshot: what changes later concerns only versions that are kept in any case.
 */
LsmKept shard_kept(void);
/* Holder of APPLY: for some seconds, writes to the range of this STEP_PACE are as slow as it asks. */
void shard_pace_set(const MoveStep *s);
/* Is this applied record a step of a move? It need not have held. */
bool shard_step_of(const WalRecord *rec, MoveStep *out);
/* Append the operation OP_SHARD with this value. BUSY: some members do not know it; OUT_OF_MEMORY. */
KV_CHECK Status shard_op_encode(const Buf *value, Buf *body);

/* ---- shard_recent.c. Zero-initialise; shard_recent_free(). */
typedef struct RecentKeys {
	Buf keys; /* Slice[n], sorted, each once; they point into `log` */
	size_t n;
	Buf log;
	bool ranges; /* that log has range deletions or steps of moves, which may have changed any keys */
} RecentKeys;
/*
 * Keys of [start, end) that the applied records of [from, to) may have changed. False: the log's ring does not have all
 * of them, or they are too many.
 */
bool shard_recent_keys(Lsn from, Lsn to, Slice start, Slice end, RecentKeys *out);
/* The same, if that is at most `most` bytes of log. */
bool recent_keys(Lsn from, Lsn to, uint64_t most, Slice start, Slice end, RecentKeys *out);
void shard_recent_free(RecentKeys *r);
extern uint64_t shard_recent_log; /* bytes; tests make it smaller */

/* ---- shard_copy.c. REQUIRES the same as shard_apply(). */
void shard_put_progress(uint64_t move, Slice progress, uint64_t version);
void shard_drop_progress(uint64_t move, uint64_t version);

#endif
