/*
 * spread_rules.h - which prefixes a rebalance may divide among the shards. Pure.
 *
 * A transaction needs all its keys in one shard, so dividing the keys by size alone would break programs. Where shards
 * own ranges of key names and not hash slots, a prefix is therefore divided (*spread*) only if a rule allows it. An
 * operator declares the rule, or a rebalance *assumes* it from how the keys have been used. To *gather* a prefix is to
 * bring it back into one shard.
 *
 * The rule with the longest prefix applies to a key. The keys without a rule, and those that were gathered, are the
 * *rest*, which stays in one shard.
 */
#ifndef SHARD_SPREAD_RULES_H
#define SHARD_SPREAD_RULES_H

#include "shard/prefix.h"

#define SPREAD_RULES_MAX 256
#define SPREAD_BYTES_MAX (1 + SPREAD_RULES_MAX * (5 + CUT_MAX))

/* The origin or state of a rule for a key prefix. These values are stored, so never renumber them. */
typedef enum SpreadState {
	/* An operator has allowed the prefix to be divided among shards. */
	SPREAD_DECLARED = 0,
	/* A rebalance has concluded from the use of the keys that the prefix may be divided. */
	SPREAD_ASSUMED = 1,
	/* The prefix's keys are being moved back into one shard. */
	SPREAD_GATHERING = 2,
	/* The prefix's keys stay together, and a rebalance never assumes a rule for it again. */
	SPREAD_GATHERED = 3,
	/* An operator has moved the whole prefix to one shard, and it stays there. */
	SPREAD_PLACED = 4
} SpreadState;

typedef struct SpreadRule {
	/* The rule's state, as a SpreadState. */
	uint8_t state;
	/* Simple commands such as MSET may span shards, and then run in each shard separately. */
	bool independent;
	/*
	 * Keys that are equal up to the first occurrence of this separator after the prefix stay in one shard. 0 means that
	 * there is no separator.
	 */
	uint8_t by;
	/* The key prefix, including its database. */
	Cut prefix;
} SpreadRule;

typedef struct SpreadRules {
	size_t n;
	/* The rules, in ascending order of their prefixes. */
	SpreadRule rule[SPREAD_RULES_MAX];
} SpreadRules;

/* May a rebalance divide the keys under this rule among shards? r may be NULL. */
static inline bool
rule_spreads(const SpreadRule *r)
{
	return r != NULL && r->state <= SPREAD_ASSUMED;
}

static inline bool
rules_are_equal(const SpreadRules *a, const SpreadRules *b)
{
	return a->n == b->n && memcmp(a->rule, b->rule, a->n * sizeof a->rule[0]) == 0;
}

/* Returns the rule with the longest prefix that contains the key `sort_key`, or NULL. */
const SpreadRule *rules_at(const SpreadRules *t, const Cut *sort_key);
/*
 * Returns the length of the key `sort_key` up to and including the first separator r->by after the rule's prefix.
 * Returns 0 if there is no such separator, or if r is NULL.
 */
size_t rule_entity_length(const SpreadRule *r, const Cut *sort_key);
/* Appends the kvctl command that brings the two keys into one shard. */
KV_CHECK Status rules_put_cure(const SpreadRules *t, const Cut sort_key[2], Buf *text);
bool rules_have(const SpreadRules *t, SpreadState state);
/* Adds a rule, or replaces the one with the same prefix. Returns BAD_REQUEST if the table is full. */
KV_CHECK Status rules_set(SpreadRules *t, const SpreadRule *r);
void rules_remove(SpreadRules *t, size_t i);

KV_CHECK Status rules_encode(const SpreadRules *t, Buf *out);
/*
 * Decodes a table of rules. Empty bytes give an empty table. Returns BAD_REQUEST, and an empty table, if the bytes are
 * invalid.
 */
KV_CHECK Status rules_decode(Slice bytes, SpreadRules *out);

#endif
