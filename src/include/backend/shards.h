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

#include "common/kv_assert.h"
#include "common/shard_map.h"
#include "storage/kvstore.h"
#include "storage/shard.h"

/* ---- kvd, which holds the directory's lock */
/* Returns BAD_SETTING if the settings about shards do not fit together. */
KV_CHECK Status shards_check_settings(void);
/* Saves the settings about shards in a new data directory, as the first plan. */
KV_CHECK Status shards_keep_plan(void);
/* Returns true if the settings about shards agree with the saved plan, or are not set. This is asked at each start. */
bool shards_settings_count(void);
/*
 * If the directory has a plan, tells the engine to await the founding of the shard. Call this at each start, after the
 * engine's shared memory is made and before any client is served. Returns CORRUPT if the plan is damaged.
 */
KV_CHECK Status shards_await(void);

/*
 * This file marks a shard that was restored by itself, to be inspected or copied from. Such a shard serves what it has,
 * tells clients of no other shard, and takes no part in the work of the other shards, which may be running.
 */
#define SHARDS_APART_FILE "kvd.apart"
/* Checks whether the directory has SHARDS_APART_FILE. Call this at each start, before there are other processes. */
KV_CHECK Status shards_apart_load(void);
bool shards_apart(void);

/* ---- backends */
/*
 * Returns STARTING, with the reason, if this node may be a copy of a shard that runs elsewhere (replication/claim.h).
 */
KV_CHECK Status shards_serves(void);
/*
 * This is shards_serves() for a request on keys. It also returns STARTING while claim_awaits_confirmation() is true.
 * The request waits a moment for the other shards' answers, so a pooled client may park.
 */
KV_CHECK Status shards_await_others(void);
/* Returns STARTING while this shard lacks one of its ranges, until a salvage has ended (shard/salvage.h). */
KV_CHECK Status shard_check_whole(void);
/*
 * Returns STARTING if this shard was restored and does not know its ranges yet, so that no key may change or move. A
 * caller with enough time first sleeps or parks for a moment, because the other shards may just have started.
 */
KV_CHECK Status shards_take_writes(int timeout_ms);
/* Like shards_take_writes(), for a change of users or limits, which only a restored coordinator shard refuses. */
KV_CHECK Status shards_take_shared_change(int timeout_ms);
/* Does this node refuse to serve until an operator acts? A shard that has lost its data counts as a copy. */
bool shards_is_copy(void);
/*
 * Returns STARTING if this directory is a copy, or may be the empty one of a lost shard. It never waits. Call it before
 * giving out data that lies in no range of keys: users, limits, scripts, or a backup.
 */
KV_CHECK Status shards_check_directory(void);
void shards_look_again(void);
/*
 * Updates this process' copy of the map, and founds the shard if that is due and this node leads. Call this before
 * requests are handled. REQUIRES that no read is open.
 */
static inline void
shards_look(void)
{
	KV_DEBUG_ASSERT(!kvstore_is_reading());
	if (shard_number() != 0)
		shards_look_again();
}
/* Returns the map as of the last shards_look(). It has no ranges if the server is not sharded. */
const ShardMap *shards_map(void);
/* Returns this shard's id, or 0 if the server is not sharded. */
uint16_t shards_self(void);
/* Is the setting redis_clients `cluster`? */
bool shards_are_for_cluster_clients(void);
/* Was this set made out of one server or cluster, at feature level 5 or above? */
bool shards_grew_from_plain(void);
/* The map of one Redis database: its bounds are keys of that database, while those of shards_map() are cuts. */
const ShardMap *shards_map_of(int database);
/* Returns the position of a key in the order by which keys are divided among shards. */
Cut shards_sort_key(Slice key, int database);
/* Does any range begin in the databases 1 to 15? */
bool shards_cut_databases(void);
/* Is this one of the databases 1 to 15, and in one shard? Then even its requests without keys go to that shard. */
bool shards_database_is_whole(int database);
/*
 * Returns true if keys may be stored in Redis databases other than 0. Unless shards_grew_from_plain(), that needs a
 * single shard whose keys are not hashed.
 */
bool shards_take_databases(void);
/*
 * Returns true if this shard had keys in databases other than 0 when its table last changed. An older release has
 * accepted them, and they can still be read and deleted.
 */
bool shards_have_database_keys(void);
/*
 * Returns the shard that has this key by the map, and by later moves that this process knows of. For a key that is
 * hidden from the client (seen_key_is_hidden()), it returns this shard, if the map has it. REQUIRES a map.
 */
const ShardInfo *shards_owner(Slice key, int database);
/* Like shards_owner(), for a sort key of one database, which begins with the slot if keys are hashed. */
const ShardInfo *shards_owner_of_sort_key(Slice sort_key, int database);
/*
 * Takes another shard's table of ranges, as ownership_encode_ranges() encodes it. Until the map changes, shards_owner()
 * follows the moves in that table.
 */
KV_CHECK Status shards_take_hints(Slice table);
/* Like shards_take_hints(), but fetches the table from that shard, and sleeps meanwhile. */
KV_CHECK Status shards_fetch_hints(uint16_t shard);
/* Returns true if the map says that the node at the index `sort_key` of s->addresses is down. */
bool shards_node_is_down(const ShardInfo *s, unsigned sort_key);
/*
 * Returns true if this shard itself has given the key away, and sets *shard to the receiver. Returns false if the key
 * is hidden from the client, or if the map lacks the receiver.
 */
bool shards_gave(Slice key, int database, uint16_t *shard);
/* Is a range being copied from this shard or to it? */
bool shards_move(void);
typedef enum KeyMove { KEY_STAYS, KEY_LEAVES, KEY_COMES } KeyMove;
KeyMove shards_move_of(Slice key, int database);

/*
 * shards_park() parks a pooled client for a limited time while the shard is being founded, and then returns true. It
 * does not park if another node is known to lead. Call it after shards_look(), before a new batch.
 */
struct Client;
bool shards_park(struct Client *c);

/* Makes all writes of my_client wait for a quorum, also in a cache (rules A7, Z4). This is for a node that forwards. */
void op_never_answer_early(void);

#endif
