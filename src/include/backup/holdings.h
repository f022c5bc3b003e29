/*
 * holdings.h - which shard has which keys, put together from what each shard says about itself.
 *
 * Shards are backed up separately, while ranges of keys may move between them. Their backups fit together only if each
 * key is in exactly one, and no range has moved meanwhile. Backup and restore check that with this list. It is built
 * from each shard's own table of ranges (shard/ownership.h), because the shard map that clients get lags behind a move.
 */
#ifndef BACKUP_HOLDINGS_H
#define BACKUP_HOLDINGS_H

#include "shard/ownership.h"

typedef struct HeldRange {
	Cut start, end;
	uint16_t shard;
} HeldRange;

/* The key ranges of all shards, as each shard reports its own. Begin with zeros, and free it with holdings_free(). */
typedef struct Holdings {
	/* The ranges in ascending order. Adjacent ranges of one shard are merged. */
	ARRAY_OF(HeldRange) ranges;
	/* The number of the newest move that took a range away from a shard. It reveals keys that left and came back. */
	uint64_t departed;
	/* The number of the newest move that any shard knows of. */
	uint64_t begun;
} Holdings;

typedef enum Coverage {
	/* Each key is on exactly one shard. */
	COVERAGE_WHOLE,
	/* Some keys are on no shard. */
	COVERAGE_GAP,
	/* Some keys are on two shards. */
	COVERAGE_OVERLAP
} Coverage;

/*
 * Records that `shard` has the range [start, end). An empty end means after all keys. Returns CORRUPT if a bound is too
 * long.
 */
KV_CHECK Status holdings_add(Holdings *h, uint16_t shard, Slice start, Slice end);
/* Adds the ranges that a shard serves, from its encoded ownership table. Returns CORRUPT if the table is invalid. */
KV_CHECK Status holdings_add_table(Holdings *h, Slice table);
Coverage holdings_coverage(const Holdings *h);
/* Does this shard have any keys? */
bool holdings_has_shard(const Holdings *h, uint16_t shard);
/* Returns whether no range has changed its shard between the two states, not even to come back. */
bool holdings_unchanged(const Holdings *before, const Holdings *after);
void holdings_free(Holdings *h);

static inline const HeldRange *
holdings_ranges(const Holdings *h, size_t *n)
{
	*n = ARRAY_COUNT(h->ranges);
	return h->ranges.items;
}

#endif
