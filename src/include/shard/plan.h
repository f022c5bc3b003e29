/*
 * plan.h - which pieces of the data should move so that each shard has its share.
 *
 * After shards were added or have grown unevenly, a rebalance gives each a part of the bytes according to its weight. A
 * *piece* is what moves as a whole: a hash slot, or a small range of ordered keys.
 *
 * Moving is costly, so only a shard's surplus moves. Adjacent pieces go to the same shard where possible, so that the
 * shard map stays short. The plan does no I/O.
 */
#ifndef SHARD_PLAN_H
#define SHARD_PLAN_H

#include "common/shard_map.h"

/* Nothing moves for less than this part of a shard's share: else data would go to and fro for ever. */
#define PLAN_MARGIN_PERCENT 4

typedef struct PlanShard {
	uint16_t id;
	uint32_t weight; /* its share, relative to the others'; 0: it is to be emptied */
} PlanShard;

typedef struct PlanPiece {
	uint64_t bytes;
	uint16_t shard; /* has it now */
	uint16_t to;    /* filled in: should have it */
	bool stays;     /* it must not move */
} PlanPiece;

/* A run of pieces, [first, first + n), that goes from one shard to another. */
typedef struct PlannedMove {
	uint32_t first, n;
	uint16_t from, to;
	uint64_t bytes;
} PlannedMove;

/*
 * Pieces in the order of their places; each belongs to one of the shards. Fills in `to` of each, and appends what has
 * to move, PlannedMove[], to `moves`. USAGE: no shard has a weight. OUT_OF_MEMORY.
 */
KV_CHECK Status plan_balance(const PlanShard *shards, size_t n_shards, PlanPiece *pieces, size_t n_pieces,
							 Buf *moves);

#endif
