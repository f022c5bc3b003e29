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

/* Zero-initialise; free with holdings_free(). */
typedef struct Holdings {
	ARRAY_OF(HeldRange) ranges; /* ascending; neighbours of one shard are joined */
	/* The newest move that took a range from a shard; it shows keys that left and came back. */
	uint64_t departed;
	uint64_t begun; /* the newest move that a shard has heard of */
} Holdings;

typedef enum Coverage {
	COVERAGE_WHOLE,  /* each key is on exactly one shard */
	COVERAGE_GAP,    /* some keys are on no shard */
	COVERAGE_OVERLAP /* some keys are on two */
} Coverage;

/* An empty end stands for the end of all keys. CORRUPT: a bound is too long. */
KV_CHECK Status holdings_add(Holdings *h, uint16_t shard, Slice start, Slice end);
/* Adds what a shard serves by its encoded table. CORRUPT. */
KV_CHECK Status holdings_add_table(Holdings *h, Slice table);
Coverage holdings_coverage(const Holdings *h);
/* Does this shard have any keys? */
bool holdings_has_shard(const Holdings *h, uint16_t shard);
/* Has no range changed its shard between the two? */
bool holdings_unchanged(const Holdings *before, const Holdings *after);
void holdings_free(Holdings *h);

static inline const HeldRange *
holdings_ranges(const Holdings *h, size_t *n)
{
	*n = ARRAY_COUNT(h->ranges);
	return h->ranges.items;
}

#endif
