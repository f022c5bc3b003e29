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
	Pieces all;               /* after pieces_classify(), if keys are ordered */
	const SpreadRules *rules; /* NULL: keys are hashed */
	/* The result, besides plan.to of each piece */
	bool empties;       /* a shard is being emptied; other ordered keys then move only for its sake */
	uint64_t returning; /* bytes that first return to such a shard */
	const PlacedPiece *obstacle; /* the largest piece that keeps its shard well above its share; NULL: none */
	const PlacedPiece *parted;   /* a piece of a group that needs several moves; NULL: none */
} Together;

/* Of the joins, it obeys the pins. Fails as plan_balance() does. */
KV_CHECK Status plan_together(Together *t, const Buf *joins);
/*
 * Have the planned moves wait. Neighbours that go the same way are one move. When the list or a shard's table is full,
 * the rest is left for the next plan. cost: what each piece counts for beyond its data. Fails as coordinator_move()
 * does.
 */
KV_CHECK Status together_add_moves(const Together *t, uint64_t cost, Coordinator *h);

#endif
