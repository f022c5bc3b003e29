/*
 * give_up.h - what giving up lost shards does to the map, and to the moves of the shards that remain.
 *
 * If a shard is gone for good, nobody serves its keys until an operator gives it up. A range that was moving may belong
 * to either side. So the remaining shards first end those moves, and their own tables of ranges then show what is lost.
 * The *home* is the coordinator shard, and `Home` its map of which shard owns which keys.
 *
 * Pure. The lost shards are those with CoordinatorShard.lost in a working copy of the map, which is never stored.
 */
#ifndef SHARD_GIVE_UP_H
#define SHARD_GIVE_UP_H

#include "shard/coordinator.h"

bool give_up_is_lost(const Coordinator *h, uint16_t id);
/* The next step that ends a move between the shard with this table and a lost one. False: no such move is left. */
bool give_up_next_step(const Coordinator *h, const Ownership *o, MoveStep *next);
/* Record in h what this shard has. A move from a lost shard may have ended before the home heard of it. */
KV_CHECK Status give_up_learn_owned(Coordinator *h, const Ownership *o);
/*
 * Record in h what this shard has handed to a lost one. REQUIRES give_up_learn_owned() with all tables. BUSY: this
 * shard serves a range that another one has got since, so its table cannot be relied on yet.
 */
KV_CHECK Status give_up_learn_given(Coordinator *h, const Ownership *o);
/* Where range number i of the map begins. After the last range, the cut is empty. */
Cut give_up_start(const Coordinator *h, size_t i);
/* The first range of the map from number *at on that a lost shard has, joined with its like. False: there is none. */
bool give_up_next_range(const Coordinator *h, size_t *at, uint16_t *shard, Cut *start, Cut *end);
/* Drop the moves from and to this shard that wait. The others are to end, or are dropped, too, if they have `ended`. */
void give_up_moves(Coordinator *h, uint16_t id, bool ended);

#endif
