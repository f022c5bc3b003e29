/*
 * shares.h - the second half of plan_together().
 */
#ifndef SHARD_SHARES_H
#define SHARD_SHARES_H

#include "shard/together.h"

/* Sets plan.to of the pieces that do not stay, and t->obstacle. Fails as plan_balance() does. */
KV_CHECK Status shares_balance(Together *t);

#endif
