/*
 * advice.h - which prefixes can be spread, according to a sample of the keys and the recorded joins. Pure.
 *
 * A transaction needs all its keys in one shard, so dividing (*spreading*) a prefix among shards may break a program.
 * A *join* records that clients have used two prefixes in one atomic request (shard/joins.h).
 *
 * The advice considers prefixes that end at punctuation or before the first digit, and have at least 64 keys and 1/64
 * of the data. Each is extended to what its keys have in common. If dividing it would break the requests of a join (a
 * *veto*), longer prefixes are tried. A rebalance may adopt (*assume*) safe advice without asking the operator.
 */
#ifndef SHARD_ADVICE_H
#define SHARD_ADVICE_H

#include "shard/joins.h"
#include "shard/spread_rules.h"

/* A key that stands for some of its neighbours. */
typedef struct SampledKey {
	uint64_t bytes, keys;
	Cut key;
	bool may_be_queue; /* a collection after an import, whose program may not have run yet */
} SampledKey;

typedef struct Advice {
	SpreadRule rule;
	bool leave;       /* no rule is safe */
	bool by_name;     /* each entity has its own joins, so a full list may have lost a veto: never assumed */
	const Join *seen; /* the reason for `leave`, or for the options of the rule; NULL: no join */
	uint64_t bytes, keys;
} Advice;

static inline const Advice *
advice_of(const Buf *list, size_t *n)
{
	*n = list->len / sizeof(Advice);
	return (const Advice *) (const void *) list->data;
}

/* A join whose requests might be refused under the rule r, or NULL. Longer rules of `rules` take precedence over r. */
const Join *advice_veto(const SpreadRule *r, const SpreadRules *rules, const Buf *joins);
/* by: the separator to advise if one is needed; 0: none. */
Advice advice_for(const Cut *prefix, uint8_t by, const SpreadRules *rules, const Buf *joins);
/* Sorts the sample, SampledKey[] of one database, and appends Advice[] in the order of the prefixes. */
KV_CHECK Status advice_make(Buf *sample, const SpreadRules *rules, const Buf *joins, Buf *out);
/* If no sampled key under the rule has its separator: one that they do have. Otherwise 0. */
uint8_t advice_other_separator(const Buf *sample, const SpreadRule *r);
/* Add what a rebalance may assume of it to the rules. */
KV_CHECK Status advice_assume(const Buf *advice, SpreadRules *rules);

#endif
