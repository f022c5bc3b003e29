/*
 * shards.h - this node as one of several shards: how its shard is founded, and the map of all of them.
 *
 * Each shard is a Raft cluster that owns some ranges of keys, and the *map* says which shard has which range. All nodes
 * of a shard must agree on that, so it comes from their log. Settings only give the first plan, which a new data
 * directory keeps in a file. When the first client comes, the leader *founds* the shard: it writes the map
 * (common/shard_map.h) under a system key, and then the *table* of the shard's own ranges (storage/shard.h). After
 * that, these settings are ignored.
 *
 * Each process has a copy of the map, and reads it again when the map or this shard's table has changed.
 */
#ifndef BACKEND_SHARDS_H
#define BACKEND_SHARDS_H

#include "common/shard_map.h"
#include "storage/shard.h"

/* ---- kvd, which holds the directory's lock */
/* Do the settings about shards fit together? BAD_SETTING. */
KV_CHECK Status shards_check_settings(void);
/* A new directory: keep what they say. */
KV_CHECK Status shards_keep_plan(void);
/* At each start: do they say what counted then? Also if they say nothing. */
bool shards_settings_count(void);
/* At each start, when the engine's shared memory has been made and nobody is served yet. CORRUPT. */
KV_CHECK Status shards_await(void);

/*
 * One shard that was restored by itself, to look at it or to copy from it: it serves what it has, tells clients of no
 * other shard, and has no part in what these do, who may be running. A file in the directory says so.
 */
#define SHARDS_APART_FILE "kvd.apart"
/* At each start, before there are other processes. */
KV_CHECK Status shards_apart_load(void);
bool shards_apart(void);

/* ---- backends */
/* STARTING, with the reason: this node may be a copy of a shard that runs elsewhere (replication/claim.h). */
KV_CHECK Status shards_serves(void);
/* STARTING: this shard lacks one of its ranges until a salvage has ended (shard/salvage.h). */
KV_CHECK Status shard_check_whole(void);
/*
 * STARTING: this shard was restored, and does not know its ranges yet, so no key may change or move. A caller with
 * enough time first sleeps or parks for a moment, because the other shards may just have started.
 */
KV_CHECK Status shards_take_writes(int timeout_ms);
/* The same for a change of users or limits, which only a restored coordinator refuses. */
KV_CHECK Status shards_take_shared_change(int timeout_ms);
/* Does this node refuse to serve until an operator acts? A shard that has lost its data counts as a copy. */
bool shards_is_copy(void);
/*
 * STARTING: this directory is a copy, or may be the empty one of a lost shard. It never waits. Call it before giving
 * out what lies in no range of keys: users, limits, scripts, or a backup.
 */
KV_CHECK Status shards_check_directory(void);
void shards_look_again(void);
/*
 * Before requests are handled; REQUIRES no read under way. Founds the shard if that is to be done and this node
 * leads.
 */
static inline void
shards_look(void)
{
	if (shard_number() != 0)
		shards_look_again();
}
/* The map as of the last shards_look(); without ranges: there is one shard, without a map. */
const ShardMap *shards_map(void);
/* This shard's id; 0: there is one shard, without a map. */
uint16_t shards_self(void);
/* Was this set made out of one server or cluster, at feature level 5? Its Redis clients then count as plain. */
bool shards_grew_from_plain(void);
/* The map of one Redis database: its bounds are keys of that database, while those of shards_map() are cuts. */
const ShardMap *shards_map_of(int database);
/* What decides the shard of this key. */
Cut shards_sort_key(Slice key, int database);
/* Does any range begin in the databases 1 to 15? Then all shards are at feature level 6. */
bool shards_cut_databases(void);
/* Is this one of the databases 1 to 15, and in one shard? Then even its requests without keys go to that shard. */
bool shards_database_is_whole(int database);
/* May keys be stored in Redis databases other than 0? In a set that has not grown so, only while it has one shard. */
bool shards_take_databases(void);
/* Were such keys here when the table last changed? An older release took them; they can be read and deleted. */
bool shards_have_database_keys(void);
/* Which shard has this key by the map. REQUIRES a map. */
const ShardInfo *shards_owner(Slice key, int database);
/* The same for a place in the order of one database, which begins with the slot where keys are hashed. */
const ShardInfo *shards_owner_of_sort_key(Slice place, int database);
/* Until the map changes, shards_owner() follows the moves in another shard's table, of ownership_encode_ranges(). */
KV_CHECK Status shards_take_hints(Slice table);
/* The same, but it asks that shard, and sleeps meanwhile. */
KV_CHECK Status shards_fetch_hints(uint16_t shard);
/* Does the map say that the node at this place of s->addresses is down? */
bool shards_node_is_down(const ShardInfo *s, unsigned place);
/* Has this shard given the key away itself? *shard: to which one. */
bool shards_gave(Slice key, int database, uint16_t *shard);
/* Is a range being copied from this shard or to it? */
bool shards_move(void);
typedef enum KeyMove { KEY_STAYS, KEY_LEAVES, KEY_COMES } KeyMove;
KeyMove shards_move_of(Slice key, int database);

/* After shards_look(), before a new batch. True: a pooled client has parked, because the shard is being founded. */
struct Client;
bool shards_park(struct Client *c);

/* The present client is a node that forwards. All its writes wait for a quorum, also in a cache (rules A7, Z4). */
void op_never_answer_early(void);

#endif
