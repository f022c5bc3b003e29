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

/* Of pieces that are pinned together, the highest kind applies to all. */
typedef enum PieceKind {
	PIECE_SPREAD, /* it may move alone, as each slot may */
	PIECE_WHOLE,  /* it may move with its group: a quota, a pin, or the databases 1 to 15 */
	PIECE_PLACED, /* it stays where an operator has moved it */
	PIECE_REST    /* it stays */
} PieceKind;

typedef struct PlacedPiece {
	Cut start, end;
	PlanPiece plan;
	PieceKind kind;
	const SpreadRule *rule; /* that spreads or has placed it, or NULL */
	bool has_quota, pinned;
	/* For together.c alone */
	size_t group;
	bool scattered; /* its shard has its group in several ranges */
	bool glued;     /* it moves with the piece before it */
} PlacedPiece;

typedef struct Pieces {
	PlacedPiece *piece; /* in the order of their places */
	size_t n;
} Pieces;

/* Those that have keys with the prefix. */
Pieces pieces_under(Pieces all, const Cut *prefix);
/* Sets `kind`, `rule` and `has_quota` of ordered pieces. quotas: for each, a join of its prefix with itself. */
void pieces_classify(Pieces all, const SpreadRules *rules, const Buf *quotas, const Buf *joins);
/* The shard with most bytes in pieces of at least this kind, among those that have a weight. 0: none has any. */
uint16_t pieces_main_shard(Pieces all, PieceKind least, const PlanShard *shards, size_t n_shards);

#endif
