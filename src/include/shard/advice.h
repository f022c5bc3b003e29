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

/* One key of a sample. It represents `keys` neighbouring keys, which have `bytes` bytes together. */
typedef struct SampledKey {
	uint64_t bytes, keys;
	Cut key;
	/* The key is a collection, and keys were imported recently. It may be a job queue whose program has not run yet. */
	bool may_be_queue;
} SampledKey;

typedef ARRAY_OF(SampledKey) SampledKeyArray;

typedef struct Advice {
	SpreadRule rule;
	/* No rule is safe, so the prefix should stay in one shard. */
	bool leave;
	/*
	 * The entities under the prefix have names and not numbers, so each has joins of its own. A full list of joins may
	 * have lost a veto, so a rebalance never adopts this advice by itself.
	 */
	bool by_name;
	/* The join that is the reason for `leave` or for the rule's options, or NULL if there is none. */
	const Join *seen;
	uint64_t bytes, keys;
} Advice;

typedef ARRAY_OF(Advice) AdviceArray;

static inline const Advice *
advice_of(const AdviceArray *list, size_t *n)
{
	*n = ARRAY_COUNT(*list);
	return list->items;
}

/*
 * Returns a join (a pair of prefixes that clients use together) whose requests might be refused under the rule r, or
 * NULL. Rules with longer prefixes in `rules` take precedence over r.
 */
const Join *advice_veto(const SpreadRule *r, const SpreadRules *rules, const JoinArray *joins);
/*
 * Returns the weakest rule under which the prefix can be divided without breaking a join, or the advice to leave it.
 * `by` is the separator to advise if one is needed, or 0 to advise none.
 */
Advice advice_for(const Cut *prefix, uint8_t by, const SpreadRules *rules, const JoinArray *joins);
/*
 * Finds the prefixes that may be divided among shards, and appends Advice[] to `out` in the order of the prefixes.
 * `sample` is SampledKey[] of one database, and is sorted in place.
 */
KV_CHECK Status advice_make(SampledKeyArray *sample, const SpreadRules *rules, const JoinArray *joins,
							AdviceArray *out);
/*
 * If no sampled key under the rule's prefix contains the rule's separator, returns a separator that those keys do
 * contain. Otherwise returns 0.
 */
uint8_t advice_other_separator(const SampledKeyArray *sample, const SpreadRule *r);
/* Adds to `rules` the entries of `advice` that are safe enough for a rebalance to adopt without asking the operator. */
KV_CHECK Status advice_assume(const AdviceArray *advice, SpreadRules *rules);

#endif
