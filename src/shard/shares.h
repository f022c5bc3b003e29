/*
 * shares.h - the second half of planning a rebalance (plan_together() in shard/together.h).
 *
 * A transaction needs all its keys in one shard. So together.c first finds which small key ranges, the *pieces*, must
 * stay together. This half then gives each shard its share of the bytes. It assigns whole groups first, and fills up
 * with the pieces that may move alone. If a shard stays too full, it names a piece as the *obstacle*, for the operator.
 */
#ifndef SHARD_SHARES_H
#define SHARD_SHARES_H

#include "shard/together.h"

/*
 * Sets plan.to of the pieces that may move, so that each shard gets its share, and sets t->obstacle. Fails as
 * plan_balance() does.
 */
KV_CHECK Status shares_balance(Together *t);

#endif
