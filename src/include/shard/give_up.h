/*
 * give_up.h - what giving up lost shards does to the map, and to the moves of the shards that remain.
 *
 * If a shard is gone for good, no shard serves its keys until an operator gives it up. A range that was moving may
 * belong to either side. So the remaining shards first end those moves, and their own tables of ranges then show what
 * is lost. A `Coordinator` is the coordinator shard's map of which shard owns which keys.
 *
 * Pure. The lost shards are those with CoordinatorShard.lost in a working copy of the map, which is never stored.
 */
#ifndef SHARD_GIVE_UP_H
#define SHARD_GIVE_UP_H

#include "shard/coordinator.h"

bool give_up_is_lost(const Coordinator *h, uint16_t id);
/*
 * Finds the next step that ends a move between a lost shard and the shard with the table o. Returns false if no such
 * move is left.
 */
bool give_up_next_step(const Coordinator *h, const Ownership *o, MoveStep *next);
/*
 * Records in the map h the ranges that the shard with the table o owns. A move from a lost shard may have ended before
 * the coordinator heard of it.
 */
KV_CHECK Status give_up_learn_owned(Coordinator *h, const Ownership *o);
/*
 * Records in the map h the ranges that the shard with the table o has handed to a lost shard. REQUIRES that
 * give_up_learn_owned() has seen all tables. Returns BUSY if the shard serves a range that another shard has got since,
 * because its table is not reliable yet.
 */
KV_CHECK Status give_up_learn_given(Coordinator *h, const Ownership *o);
/* Returns the start of range number i of the map, or an empty cut if i is past the last range. */
Cut give_up_start(const Coordinator *h, size_t i);
/*
 * Finds the first range of a lost shard from index *at of the map on, merged with the following ranges of the same
 * shard, and advances *at. Returns false if there is none.
 */
bool give_up_next_range(const Coordinator *h, size_t *at, uint16_t *shard, Cut *start, Cut *end);
/*
 * Drops the waiting moves from and to the shard `id`. Its running moves are marked to be ended, or are dropped as well
 * if `ended` is true.
 */
void give_up_moves(Coordinator *h, uint16_t id, bool ended);

#endif
