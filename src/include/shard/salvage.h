/*
 * salvage.h - chooses from which shard to recover a key range that was lost in a restore or a promotion. Pure.
 *
 * A shard goes back in time if it is restored from a backup, or if a lagging standby replica is promoted. It then owns
 * the ranges that have moved to it since, but lacks their data.
 *
 * The source of a move keeps its copy until all voters and standbys of the target have the range (shard/clean_up.h). So
 * the data may still exist as of the handover. To *salvage* the range is to copy it again from there.
 */
#ifndef SHARD_SALVAGE_H
#define SHARD_SALVAGE_H

#include "shard/ownership.h"

typedef enum SalvageVerdict {
	/* `shard` keeps the newest copy of the range. */
	SALVAGE_COPY,
	/* No shard keeps a copy of the range. */
	SALVAGE_NOTHING,
	/* `shard` still serves the range. It was restored, too, and is about to hand the range over. */
	SALVAGE_WAIT
} SalvageVerdict;

typedef struct Salvage {
	SalvageVerdict verdict;
	uint16_t shard;
	/* The verdict applies only to the keys before this cut. */
	Cut end;
} Salvage;

/*
 * Chooses the shard from which to recover the first part of the lost range [start, end). REQUIRES the tables of all
 * other shards, because any of them may have the only copy.
 */
Salvage salvage_choose(const Ownership *const *tables, size_t n, const Cut *start, const Cut *end);

#endif
