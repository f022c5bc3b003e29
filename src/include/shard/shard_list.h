/*
 * shard_list.h - the setting `shards`: all shards of a new set, and what each of them begins with.
 *
 *   a=10.0.0.1:7400,10.0.0.2:7400 b=10.0.1.1:7400      names, and where clients reach their nodes
 *
 * New shards must agree on who owns which keys before they can reach each other. So each node derives the same first
 * shard map from this list alone. The shards get ids from 1 on, in the order of the list. Each gets one contiguous
 * range of hash slots, and the ranges differ in length by at most one slot.
 *
 * Pure.
 */
#ifndef SHARD_SHARD_LIST_H
#define SHARD_SHARD_LIST_H

#include "common/shard_map.h"
#include "shard/ownership.h"

/*
 * The maximum number of shards in the setting `shards`. More would not fit into it with realistic names and addresses.
 */
#define SHARD_LIST_MAX 256

/*
 * Parses the setting `shards`, and appends the encoded first shard map. Returns BAD_SETTING if the list is invalid, or
 * if several shards are to have ordered keys, which cannot be divided before there are any. May fail with
 * OUT_OF_MEMORY.
 */
KV_CHECK Status shard_list_map(const char *shards, Placement placement, Buf *out);
/* Returns the id of the shard with this name, or 0 if there is none. */
uint16_t shard_list_id(const ShardMap *m, const char *name);
/*
 * Builds the first table of ranges of the shard `id` from the first map. Returns false if a bound is too long or the
 * ranges are too many for a table.
 */
bool shard_list_ownership(const ShardMap *m, uint16_t id, Ownership *o);

#endif
