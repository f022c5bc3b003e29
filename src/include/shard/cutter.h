/*
 * cutter.h - where the pieces of ordered keys have to end, and where they may not. Pure.
 *
 * A rebalance moves small ranges of keys, the *pieces*, so any end of a piece may become a border between shards. Keys
 * that are used in one transaction must not be separated by it. A *rule* says whether a prefix may be divided
 * (shard/spread_rules.h), a *pin* is an operator's order to keep prefixes together, and a *quota* limits a prefix's
 * size.
 *
 * A piece ends where such a prefix begins or ends, so that its keys can be treated alike. But it never ends inside a
 * pin, a quota, the keys that share a {tag}, or the keys of one distributed lock (rule M14), or between keys that a
 * rule keeps together, such as those of user:7:.
 */
#ifndef SHARD_CUTTER_H
#define SHARD_CUTTER_H

#include "shard/joins.h"
#include "shard/spread_rules.h"

typedef struct Cutter {
	const SpreadRules *rules;
	/* The cuts at which a piece has to end, in ascending order. */
	CutArray bounds;
	/* The prefixes that must not be divided, in ascending order. None of them contains another. */
	CutArray whole;
} Cutter;

/*
 * Prepares a Cutter. `whole` is a list of joins (Join[]) whose prefixes must not be divided. Call cutter_free() even
 * after a failure.
 */
KV_CHECK Status cutter_make(Cutter *c, const SpreadRules *rules, const JoinArray *whole);
void cutter_free(Cutter *c);
/* Returns the first cut at or after `wanted` at which a piece of keys may end, but no later one than `end`. */
Cut cutter_allow(const Cutter *c, const Cut *wanted, const Cut *end);
/* Returns the cut at which a piece that begins at `start` has to end at the latest, which is at most `end`. */
Cut cutter_bound(const Cutter *c, const Cut *start, const Cut *end);

#endif
