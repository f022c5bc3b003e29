/*
 * shares.h - the second half of planning a rebalance (plan_together() in shard/together.h).
 *
 * together.c first finds which ranges of keys must stay together. This half then assigns what may move to the shards,
 * so that each gets its share of the data.
 */
#ifndef SHARD_SHARES_H
#define SHARD_SHARES_H

#include "shard/together.h"

/* Sets plan.to of the pieces that do not stay, and t->obstacle. Fails as plan_balance() does. */
KV_CHECK Status shares_balance(Together *t);

#endif
