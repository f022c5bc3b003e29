/*
 * salvage.h - where a shard gets a range that arrived only after the point in time to which the shard went back.
 *
 * Pure. The source of a move keeps its copy until each member of the target has the range (shard/clean_up.h). So if a
 * promoted standby lacks the range, some shard still has it as of the handover, and the mover copies it again.
 */
#ifndef SHARD_SALVAGE_H
#define SHARD_SALVAGE_H

#include "shard/ownership.h"

typedef enum SalvageVerdict {
	SALVAGE_COPY,    /* `shard` keeps the newest copy */
	SALVAGE_NOTHING, /* no shard keeps one */
	SALVAGE_WAIT     /* `shard` still serves the range. It was restored, too, and is about to hand it over */
} SalvageVerdict;

typedef struct Salvage {
	SalvageVerdict verdict;
	uint16_t shard;
	Cut end; /* the verdict applies to the places up to here */
} Salvage;

/* For the first places of [start, end). REQUIRES the tables of all other shards: any may have the only copy. */
Salvage salvage_choose(const Ownership *const *tables, size_t n, const Cut *start, const Cut *end);

#endif
