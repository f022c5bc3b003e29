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
	ARRAY_OF(Cut) bounds; /* ascending */
	ARRAY_OF(Cut) whole;  /* prefixes, ascending, and none inside another */
} Cutter;

/* whole: joins whose families are never cut. Call cutter_free() also after a failure. */
KV_CHECK Status cutter_make(Cutter *c, const SpreadRules *rules, const Buf *whole);
void cutter_free(Cutter *c);
/* The first place at or after `wanted` where a piece may end, but at most `end`. */
Cut cutter_allow(const Cutter *c, const Cut *wanted, const Cut *end);
/* Where a piece that begins at `start` ends at the latest. */
Cut cutter_bound(const Cutter *c, const Cut *start, const Cut *end);

#endif
