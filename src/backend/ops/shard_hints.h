/*
 * shard_hints.h - corrects an old map of shards by the tables that other shards have told this process.
 */
#ifndef BACKEND_SHARD_HINTS_H
#define BACKEND_SHARD_HINTS_H

#include "common/shard_map.h"

/* `shard` has got the place by this move. Returns the last shard that is known to have got it since. */
uint16_t shard_hints_follow(const Cut *place, uint16_t shard, uint64_t move);
/* The map has changed. */
void shard_hints_forget(void);

#endif
