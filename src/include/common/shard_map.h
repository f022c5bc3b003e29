/*
 * shard_map.h - which shard has which key, as servers and clients share it.
 *
 * A *shard* is a group of replicas with data of its own. Servers and clients find a key's shard in the *map*, which
 * assigns ranges of *sort keys* to shards. A key's sort key
 * depends on the placement, which is chosen when the first shard is made and never changes:
 *
 *   ordered   the key itself
 *   hashed    its slot, 0 to 16383, as two bytes, the higher one first; then the key
 *
 * A slot is what clients of Redis Cluster compute: CRC-16/XMODEM of the key modulo 16384. If a key has a '{' and
 * after the first one a '}' with something in between, only what is between them counts. So {user1}.name and
 * {user1}.mail share a slot.
 *
 * A stale copy of the map does no harm: each shard knows from its own log which ranges it owns, and refuses other
 * keys. Moves of ranges between shards are numbered, and each range carries the number of its last move. If two
 * sources disagree about a range's owner, the one with the higher number is newer.
 */
#ifndef COMMON_SHARD_MAP_H
#define COMMON_SHARD_MAP_H

#include "common/cut.h"

/* The id of the first shard, which is the cluster that had all keys before there were shards. */
#define FIRST_SHARD 1
#define SHARD_SLOTS 16384
/* With hashed placement, a sort key has this many bytes of hash slot before the key. */
#define SHARD_SORT_KEY_PREFIX 2
/* The highest id of a shard. Ids begin at 1, and 0 means no shard. */
#define SHARD_ID_MAX 8191
#define SHARD_NAME_MAX 32
/* The most bytes in a shard's list of addresses, which has HOST:PORT of each node, separated by commas. */
#define SHARD_ADDRESSES_MAX 1024
/* The internal key under which each shard stores the map of shards. */
#define MAP_KEY "\0map"
/*
 * The internal keys with the version of what all shards share, such as users and size limits, and with the time at
 * which a client last changed that (replication/mapper/shared_copy.c).
 */
#define SHARED_VERSION_KEY "\0common"
#define SHARED_CHANGE_KEY SHARED_VERSION_KEY "c"
/* The internal key that lists the ranges that a recovery has left empty (replication/mapper/emptied.c). */
#define EMPTIED_KEY "\0emptied"

typedef enum Placement { PLACEMENT_ORDERED = 0, PLACEMENT_HASHED = 1 } Placement;

typedef struct ShardInfo {
	uint16_t id;
	Slice name;
	/* The addresses at which clients reach the shard's nodes, as HOST:PORT separated by commas. */
	Slice addresses;
} ShardInfo;

typedef ARRAY_OF(ShardInfo) ShardInfoArray;

/* One range of a shard map. It has the sort keys from `start` up to the start of the next range. */
typedef struct ShardRange {
	Slice start;
	uint16_t shard;
	/* The number of the move that brought the range to this shard, or 0 if it was always there. */
	uint64_t move;
} ShardRange;

typedef ARRAY_OF(ShardRange) ShardRangeArray;

/*
 * The map that assigns ranges of keys to shards. Begin with zeros. It does not own the bytes of its slices, which point
 * into the decoded buffer, or to memory of the code that built the map.
 */
typedef struct ShardMap {
	/* A newer map has a higher version. */
	uint64_t version;
	Placement placement;
	/* An array of ShardInfo: the coordinator shard, and then the others by ascending ids. */
	ShardInfoArray shards;
	/* An array of ShardRange by ascending starts, of which the first is empty. Without shards, the array is empty. */
	ShardRangeArray ranges;
} ShardMap;

static inline const ShardInfo *
shard_map_shards(const ShardMap *m, size_t *n)
{
	*n = ARRAY_COUNT(m->shards);
	return m->shards.items;
}

static inline const ShardRange *
shard_map_ranges(const ShardMap *m, size_t *n)
{
	*n = ARRAY_COUNT(m->ranges);
	return m->ranges.items;
}

/* Returns the key's hash slot as in Redis Cluster, from 0 to SHARD_SLOTS - 1. */
uint16_t shard_slot(Slice key);
/*
 * If a range bound would separate keys that are equal up to the end of their {tag}, returns the length of that common
 * prefix. Otherwise returns 0.
 */
size_t shard_cut_inside_tag(Slice bound);

/*
 * Returns whether all keys of [start, end) certainly have the same hash slot, which is then in *slot. That is so if
 * their common prefix has a {tag}, or if the range is one key. With `unbounded`, the range has no end.
 */
bool shard_range_slot(Slice start, Slice end, bool unbounded, uint16_t *slot);

/*
 * Writes to `prefix` the bytes that precede `key` in its sort key, and returns their number. That is 0 for ordered
 * placement, and SHARD_SORT_KEY_PREFIX bytes of hash slot otherwise.
 */
size_t shard_sort_key_prefix(Placement placement, Slice key, uint8_t prefix[SHARD_SORT_KEY_PREFIX]);

/* Returns whether the sort key that consists of `prefix` and then `key` is at or after `start`. */
bool shard_sort_key_is_from(Slice start, Slice prefix, Slice key);

/*
 * Returns the index of the range that has the sort key that consists of `prefix` and then `key`. REQUIRES at least one
 * range.
 */
size_t shard_map_find(const ShardMap *m, Slice prefix, Slice key);
/* Returns the range of the map that contains `start`, and lowers *end to the end of that range if that is earlier. */
static inline const ShardRange *
shard_map_piece(const ShardMap *m, const Cut *start, Cut *end)
{
	size_t n, i = shard_map_find(m, slice_of(NULL, 0), cut_slice(start));
	const ShardRange *r = shard_map_ranges(m, &n);

	if (i + 1 < n)
		cut_lower_end(end, r[i + 1].start);
	return &r[i];
}
/* Returns the cut that represents a client's key in comparisons with the bounds of ranges. */
Cut shard_sort_key_cut(Placement placement, int database, Slice key);
/* Does a range begin in one of the databases 1 to 15? */
bool shard_map_cuts_databases(const ShardMap *m);
/*
 * Builds in `out` the map of one database, whose bounds are keys without the database prefix. Its slices point to the
 * same memory as those of `m`. It can fail with OUT_OF_MEMORY.
 */
KV_CHECK Status shard_map_of_database(const ShardMap *m, int database, ShardMap *out);
/* Returns the shard with this id, or NULL if the map has none. */
const ShardInfo *shard_map_shard(const ShardMap *m, uint16_t id);

/* Appends the map in the format of the protocol (doc/dev/protocol.md, "Shards"). It can fail with OUT_OF_MEMORY. */
KV_CHECK Status shard_map_encode(const ShardMap *m, Buf *out);
/*
 * Decodes a map, which then points into `bytes`. Returns CORRUPT if the bytes are not exactly one valid map, or
 * OUT_OF_MEMORY. `m` is empty after a failure.
 */
KV_CHECK Status shard_map_decode(ShardMap *m, Slice bytes);
/* Works like shard_map_decode(), but other bytes may follow the map. *used becomes the length of the map. */
KV_CHECK Status shard_map_decode_front(ShardMap *m, Slice bytes, size_t *used);
/* Frees the map's arrays, but not the bytes that its slices point to. */
void shard_map_free(ShardMap *m);

#endif
