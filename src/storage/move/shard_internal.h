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
/* The largest size of the stored table of ranges. */
#define SHARD_VALUE_MAX (20 + OWNERSHIP_RANGES_MAX * (61 + CUT_BYTES_MAX) + OWNERSHIP_BASES_MAX * 16)
/* Uses `mem` for the shared table of ranges. It needs sizeof(Ownership) bytes, and may have any contents. */
void shard_shmem_init(void *mem);
/* Publishes the stored table of ranges. The start calls this. */
KV_CHECK Status shard_open(void);
/* What the caller of shard_apply() still has to do for an OP_SHARD. */
typedef struct ShardEffect {
	/* True if the other operations of its group have to be applied. */
	bool copies;
	/* Log time after the record has to be at least this. */
	uint64_t time;
} ShardEffect;
/*
 * The most that an OP_SHARD adds to the memtable beyond the bytes of its record: the table of ranges, and a deletion.
 */
#define SHARD_APPLY_MAX (SHARD_VALUE_MAX + 2 * (16 + MEMTABLE_ENTRY_OVERHEAD))
/*
 * Checks an OP_SHARD, applies it, and publishes the new table of ranges if there is one. Returns CORRUPT if this
 * release does not know the operation. REQUIRES APPLY, apply_begin(), and an empty batch.
 */
KV_CHECK Status shard_apply(const Op *op, uint64_t version, uint64_t now_ms, ShardEffect *out);
/* Does this operation SHARD found the shard? Otherwise it is a step of a move. */
bool shard_op_founds(const Op *op);
/*
 * Publishes the version of a written system key if the key is the map of shards, so that backends notice. REQUIRES
 * APPLY.
 */
void shard_map_apply(Slice key, uint64_t version);

/*
 * Returns the deletions that compaction has to keep because a range is being copied. The result is valid until the next
 * call. The compaction worker calls this after finding the oldest snapshot, so later changes concern only versions that
 * are kept in any case.
 */
LsmKept shard_kept(void);
/* Slows writes to the range of this STEP_PACE to the rate that it asks for, for some seconds. REQUIRES APPLY. */
void shard_pace_set(const MoveStep *s);
/* Returns true and decodes the step if this applied record is a step of a move. The step need not have taken effect. */
bool shard_step_of(const WalRecord *rec, MoveStep *out);
/* Appends an OP_SHARD with this value. Returns BUSY if some members do not know the operation, or OUT_OF_MEMORY. */
KV_CHECK Status shard_op_encode(const Buf *value, Buf *body);

/* ---- shard_recent.c. Zero-initialise; shard_recent_free(). */
typedef struct RecentKeys {
	/* A sorted array of `n` distinct keys, as Slices that point into `log`. */
	ARRAY_OF(Slice) keys;
	size_t n;
	Buf log;
	/* True if the log has range deletions or steps of moves, which may have changed any keys. */
	bool ranges;
} RecentKeys;
/*
 * Finds the keys of [start, end) that the applied records of [from, to) may have changed. Returns false if the log's
 * ring lacks some of these records, or if they exceed shard_recent_log bytes.
 */
bool shard_recent_keys(Lsn from, Lsn to, Slice start, Slice end, RecentKeys *out);
/* Works like shard_recent_keys(), with a limit of `most` bytes of log. */
bool recent_keys(Lsn from, Lsn to, uint64_t most, Slice start, Slice end, RecentKeys *out);
void shard_recent_free(RecentKeys *r);
/* The most bytes of log that shard_recent_keys() reads. Tests make it smaller. */
extern uint64_t shard_recent_log;

/* ---- shard_copy.c. REQUIRES the same as shard_apply(). */
void shard_put_progress(uint64_t move, Slice progress, uint64_t version);
void shard_drop_progress(uint64_t move, uint64_t version);

#endif
