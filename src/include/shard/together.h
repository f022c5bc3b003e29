/*
 * together.h - plans a rebalance that does not separate keys which are used together. Pure.
 *
 * A transaction needs all its keys in one shard, so a prefix of ordered keys is divided only if a *spread rule* allows
 * it (shard/spread_rules.h). The plan assigns *pieces*, small key ranges (shard/pieces.h), to shards. Keys that may not
 * be divided form *groups* that stay whole: all keys without a rule (the *rest*), a prefix that an operator has moved
 * to a certain shard, and prefixes that an operator has tied together (*pinned*).
 *
 * A move hands over one range, so a group can move only with all that lies between its pieces. If its shard is to be
 * emptied, the data in between first returns to it from other shards, and the next plan moves all of it as one range.
 */
#ifndef SHARD_TOGETHER_H
#define SHARD_TOGETHER_H

#include "shard/coordinator.h"
#include "shard/pieces.h"

typedef struct Together {
	const PlanShard *shards;
	size_t n_shards;
	/* The pieces of all shards. If keys are ordered, pieces_classify() must have classified them. */
	Pieces all;
	/* The spread rules, or NULL if keys are hashed. */
	const SpreadRules *rules;
	/* The remaining fields are results, besides plan.to of each piece. */
	/* A shard is being emptied. Other ordered keys then move only as far as that requires. */
	bool empties;
	/* The bytes that first have to return to a shard that is being emptied, so that its keys can leave as one range. */
	uint64_t returning;
	/* The largest piece that keeps its shard well above its share, or NULL. */
	const PlacedPiece *obstacle;
	/* A piece of a group that is divided for a while because it needs several moves, or NULL. */
	const PlacedPiece *parted;
} Together;

/*
 * Plans a rebalance by setting plan.to of each piece. Prefixes that `joins` pins together end up in one shard. Fails as
 * plan_balance() does.
 */
KV_CHECK Status plan_together(Together *t, const JoinArray *joins);
/*
 * Queues the planned moves in h. Adjacent pieces with the same source and target become one move. When the queue or a
 * shard's table is full, the remaining moves are left for the next plan. `cost` is the number of bytes that was added
 * to each piece's real size. Fails as coordinator_move() does.
 */
KV_CHECK Status together_add_moves(const Together *t, uint64_t cost, Coordinator *h);

#endif
