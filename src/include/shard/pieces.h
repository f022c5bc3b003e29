/*
 * pieces.h - the pieces of all shards, and what the rules, pins and quotas allow for each. Pure.
 *
 * A rebalance plans with *pieces*: small ranges of keys that move as a whole. Keys that are used together must stay in
 * one shard. So each piece is classified: it may move alone, only with its group, or not at all. A *spread rule* allows
 * a key prefix to be divided (shard/spread_rules.h). A *quota*, a size limit on a prefix, makes that prefix a group. A
 * *join* records that two prefixes are used together, and a *pin* is a join that an operator has asked for.
 */
#ifndef SHARD_PIECES_H
#define SHARD_PIECES_H

#include "shard/joins.h"
#include "shard/plan.h"
#include "shard/spread_rules.h"

/*
 * How a rebalance may move a piece of keys. If pieces are pinned together, the highest kind among them applies to all.
 */
typedef enum PieceKind {
	/* The piece may move alone, as each hash slot may. */
	PIECE_SPREAD,
	/* The piece may move only with its group: a quota, a pin, or the databases 1 to 15. */
	PIECE_WHOLE,
	/* The piece stays where an operator has moved it. */
	PIECE_PLACED,
	/* No rule lets the piece move, so it stays. */
	PIECE_REST
} PieceKind;

typedef struct PlacedPiece {
	Cut start, end;
	PlanPiece plan;
	PieceKind kind;
	/* The rule that spreads or has placed this piece, or NULL. */
	const SpreadRule *rule;
	bool has_quota, pinned;
	/* Only together.c and its helpers use the remaining fields. */
	size_t group;
	/* The piece's shard has the piece's group in several separate ranges. */
	bool scattered;
	/* The piece moves together with the piece before it. */
	bool glued;
} PlacedPiece;

typedef ARRAY_OF(PlacedPiece) PlacedPieceArray;

typedef struct Pieces {
	/* The pieces, in the order of their keys. */
	PlacedPiece *piece;
	size_t n;
} Pieces;

/* Returns the pieces that overlap the keys with this prefix. */
Pieces pieces_under(Pieces all, const Cut *prefix);
/*
 * Sets `kind`, `rule` and `has_quota` of each piece of ordered keys. For each quota, `quotas` has a join of its prefix
 * with itself.
 */
void pieces_classify(Pieces all, const SpreadRules *rules, const JoinArray *quotas, const JoinArray *joins);
/*
 * Returns the shard with the most bytes in pieces whose kind is at least `least`, or 0 if no shard has such a piece.
 * Shards with weight 0 are ignored.
 */
uint16_t pieces_main_shard(Pieces all, PieceKind least, const PlanShard *shards, size_t n_shards);

#endif
