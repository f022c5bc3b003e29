/*
 * together.h - a plan of moves that keeps joined keys (shard/joins.h) in one shard at all times. Pure.
 *
 * Pieces that joins connect are a *group*. A move hands over one range, so a group can move only with all that lies
 * between its pieces. Therefore a scattered group stays where it is, and the data between its pieces moves. If its
 * shard is to be emptied, that data comes back first, and the next plan moves all of it as one range.
 */
#ifndef SHARD_TOGETHER_H
#define SHARD_TOGETHER_H

#include "shard/home.h"
#include "shard/joins.h"
#include "shard/plan.h"

typedef struct PlacedPiece {
	Cut start, end;
	PlanPiece plan;
	/* For plan_together() alone */
	size_t group; /* the first piece of its group */
	size_t last;  /* in the first piece of a group: its last one */
	bool joined, pinned;
	bool glued; /* it moves with the piece before it */
} PlacedPiece;

typedef struct Together {
	const PlanShard *shards;
	size_t n_shards;
	PlacedPiece *piece; /* in the order of their places */
	size_t n;
	/* The result, besides plan.to of each piece */
	const PlacedPiece *obstacle; /* the largest piece that keeps its shard well above its share; NULL: none */
	const PlacedPiece *parted;   /* a piece of a group that needs several moves; NULL: none */
} Together;

/* Fails as plan_balance() does. */
KV_CHECK Status plan_together(Together *t, const Buf *joins);
/*
 * Have the planned moves wait. Neighbours that go the same way are one move. When the list or a shard's table is full,
 * the rest is left for the next plan. cost: what each piece counts for beyond its data. Fails as home_move() does.
 */
KV_CHECK Status together_add_moves(const Together *t, uint64_t cost, Home *h);

#endif
