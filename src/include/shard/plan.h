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

/*
 * Nothing moves while each shard is within this percentage of its share. Otherwise data would move back and forth for
 * ever.
 */
#define PLAN_MARGIN_PERCENT 4

typedef struct PlanShard {
	uint16_t id;
	/* The shard's share of the data, relative to the other shards. A shard with weight 0 is to be emptied. */
	uint32_t weight;
} PlanShard;

typedef struct PlanPiece {
	uint64_t bytes;
	/* The shard that has the piece now. */
	uint16_t shard;
	/* The plan sets this to the shard that should have the piece. */
	uint16_t to;
	/* The piece must not move. */
	bool stays;
} PlanPiece;

typedef ARRAY_OF(PlanPiece) PlanPieceArray;

/* A run of pieces, [first, first + n), that goes from one shard to another. */
typedef struct PlannedMove {
	uint32_t first, n;
	uint16_t from, to;
	uint64_t bytes;
} PlannedMove;

/*
 * Plans which pieces move so that each shard has its share. The pieces are in key order, and each belongs to one of
 * `shards`. Sets `to` of each piece, and appends PlannedMove[] to `moves`. Returns USAGE if no shard has a weight, and
 * may fail with OUT_OF_MEMORY.
 */
KV_CHECK Status plan_balance(const PlanShard *shards, size_t n_shards, PlanPiece *pieces, size_t n_pieces,
							 Buf *moves);

#endif
