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

/* Stored: never renumber. */
typedef enum SpreadState {
	SPREAD_DECLARED = 0,  /* by an operator */
	SPREAD_ASSUMED = 1,   /* by a rebalance, from the advice */
	SPREAD_GATHERING = 2, /* its keys are returning to the rest */
	SPREAD_GATHERED = 3,  /* its keys stay, and it is never assumed again */
	SPREAD_PLACED = 4     /* an operator has moved it whole, and it stays there */
} SpreadState;

typedef struct SpreadRule {
	uint8_t state;    /* SpreadState */
	bool independent; /* simple commands may run per shard */
	uint8_t by;       /* keys that are equal up to this byte after the prefix stay together; 0: none */
	Cut prefix;       /* with its database */
} SpreadRule;

typedef struct SpreadRules {
	size_t n;
	SpreadRule rule[SPREAD_RULES_MAX]; /* ascending */
} SpreadRules;

/* May a rebalance divide its keys? r may be NULL. */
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

/* The rule that applies to a place, or NULL. */
const SpreadRule *rules_at(const SpreadRules *t, const Cut *place);
/* The length of the place's key up to and with the rule's separator. 0: it has none, or r is NULL. */
size_t rule_entity_length(const SpreadRule *r, const Cut *place);
/* Appends the command of kvctl that brings the keys at two places into one shard. */
KV_CHECK Status rules_put_cure(const SpreadRules *t, const Cut place[2], Buf *text);
bool rules_have(const SpreadRules *t, SpreadState state);
/* Add a rule, or replace the one with its prefix. BAD_REQUEST: the table is full. */
KV_CHECK Status rules_set(SpreadRules *t, const SpreadRule *r);
void rules_remove(SpreadRules *t, size_t i);

KV_CHECK Status rules_encode(const SpreadRules *t, Buf *out);
/* No bytes are an empty table. BAD_REQUEST: the table is empty then. */
KV_CHECK Status rules_decode(Slice bytes, SpreadRules *out);

#endif
