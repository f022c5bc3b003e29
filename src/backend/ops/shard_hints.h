/*
 * shard_hints.h - finds the shard of a key when this node's shard map is out of date.
 *
 * After a range of keys has moved, an old map keeps sending requests to its former owner. That shard knows where the
 * range went, so this process asks it, and keeps the answer as a *hint* until the map changes. Moves are numbered in
 * order, so a hint counts only if its move is later than the map's.
 */
#ifndef BACKEND_SHARD_HINTS_H
#define BACKEND_SHARD_HINTS_H

#include "common/shard_map.h"

/* Returns the last shard known to own the sort key `sort_key`, given that `shard` got it by `move`. */
uint16_t shard_hints_follow(const Cut *sort_key, uint16_t shard, uint64_t move);
/* Forgets all hints. Call it when the shard map has changed. */
void shard_hints_forget(void);

#endif
