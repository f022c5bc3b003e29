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

/* More do not fit into the setting with names and addresses that anybody uses. */
#define SHARD_LIST_MAX 256

/*
 * Append the first map of these shards, as its bytes. BAD_SETTING says what is wrong with the list, or that
 * several shards are to be ordered: what has no keys yet cannot be cut between them. OUT_OF_MEMORY.
 */
KV_CHECK Status shard_list_map(const char *shards, Placement placement, Buf *out);
/* 0: no shard has this name. */
uint16_t shard_list_id(const ShardMap *m, const char *name);
/* What one of the shards has at the beginning. False: a bound or the number of ranges is too large for a table. */
bool shard_list_ownership(const ShardMap *m, uint16_t id, Ownership *o);

#endif
