/*
 * clean_up.h - what a shard deletes, and then forgets, of ranges that it has given away. Pure.
 *
 * After a move, the source still has the range's data, and an entry that says where it went. The data may be needed
 * if the new owner fails, so it is deleted only when all voters and standbys of that shard have it (rule M20). A
 * standby is a replica without a vote that an operator can promote. Other replicas (learners) do not count. The entry
 * is in the *table*, the shard's own list of its ranges, and lets it pass on requests that follow an outdated shard
 * map.
 */
#ifndef SHARD_CLEAN_UP_H
#define SHARD_CLEAN_UP_H

#include "shard/ownership.h"

/* Does each voter and standby of the shard `owner` have this range, by this move or a later one? */
typedef bool (*RangeIsSafe)(void *arg, uint16_t owner, const Cut *start, const Cut *end, uint64_t move);

/*
 * May the shard delete its copy of range number i, which has moved away? The map has to show that move, and each
 * present owner has to confirm through is_safe() that its members have the range.
 */
bool shard_copy_is_spare(const Ownership *o, uint32_t i, const ShardMap *m, RangeIsSafe is_safe, void *arg);
/*
 * Finds the next clean-up step for ranges that have moved away, and returns false if there is none. DROP deletes a
 * range's data. LOSE forgets where the range went, and is chosen only if the table grows long, because until then
 * requests can be forwarded without the map.
 */
bool shard_clean_up(const Ownership *o, const ShardMap *m, RangeIsSafe is_safe, void *arg, MoveStep *next);

#endif
