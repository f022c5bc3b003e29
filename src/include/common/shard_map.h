/*
 * shard_map.h - which shard has which key, as servers and clients share it.
 *
 * A *shard* is a group of replicas with data of its own. Servers and clients find a key's shard in the *map*, which
 * assigns ranges of *places* to shards. A key's place is its position in the order that these ranges divide. It
 * depends on the placement, which is chosen when the first shard is made and never changes:
 *
 *   ordered   the key itself
 *   hashed    its slot, 0 to 16383, as two bytes, the higher one first; then the key
 *
 * A slot is what clients of Redis Cluster compute: CRC-16/XMODEM of the key modulo 16384. If a key has a '{' and
 * behind the first one a '}' with something in between, only what is between them counts. So {user1}.name and
 * {user1}.mail share a slot.
 *
 * A stale copy of the map does no harm: each shard knows from its own log which ranges it owns, and refuses other
 * keys. Moves of ranges between shards are numbered, and each range carries the number of its last move. If two
 * sources disagree about a range's owner, the one with the higher number is newer.
 */
#ifndef COMMON_SHARD_MAP_H
#define COMMON_SHARD_MAP_H

#include "common/cut.h"

#define FIRST_SHARD 1 /* the number of the cluster that had all keys before there were shards */
#define SHARD_SLOTS 16384
#define SHARD_SORT_KEY_PREFIX 2 /* bytes in front of a key that is hashed */
#define SHARD_ID_MAX 8191       /* 1 is the first; 0 is no shard */
#define SHARD_NAME_MAX 32
#define SHARD_ADDRESSES_MAX 1024 /* bytes: HOST:PORT of each node, separated by commas */
#define MAP_KEY "\0map"          /* the internal key under which each shard stores the map */
/* The stamp of what all shards share, and when a client has last changed that (replication/mapper/shared_copy.c). */
#define SHARED_STAMP_KEY "\0common"
#define SHARED_CHANGE_KEY SHARED_STAMP_KEY "c"
#define EMPTIED_KEY "\0emptied" /* the ranges that a recovery has left empty (replication/mapper/emptied.c) */

typedef enum Placement { PLACEMENT_ORDERED = 0, PLACEMENT_HASHED = 1 } Placement;

typedef struct ShardInfo {
	uint16_t id;
	Slice name;
	Slice addresses; /* where clients reach its nodes */
} ShardInfo;

/* Places from `start` up to the next range's start. */
typedef struct ShardRange {
	Slice start;
	uint16_t shard;
	uint64_t move; /* what brought it there; 0: it was always there */
} ShardRange;

/* Zero-initialise. Slices point into what it was decoded from, or to what the maker has put there. */
typedef struct ShardMap {
	uint64_t version; /* only rises */
	Placement placement;
	Buf shards; /* ShardInfo[]: the coordinator, and then the others by ascending ids */
	Buf ranges; /* ShardRange[], starts ascending; the first one is empty. None: there is one shard, without a map */
} ShardMap;

static inline const ShardInfo *
shard_map_shards(const ShardMap *m, size_t *n)
{
	*n = m->shards.len / sizeof(ShardInfo);
	return (const ShardInfo *) (const void *) m->shards.data;
}

static inline const ShardRange *
shard_map_ranges(const ShardMap *m, size_t *n)
{
	*n = m->ranges.len / sizeof(ShardRange);
	return (const ShardRange *) (const void *) m->ranges.data;
}

/* 0 to SHARD_SLOTS - 1. */
uint16_t shard_slot(Slice key);
/* If the bound lies among keys that are equal up to the end of their {tag}: the length of that beginning. Else 0. */
size_t shard_cut_inside_tag(Slice bound);

/*
 * Do all keys of [start, end) have the same slot? So it is if what they all begin with has a tag, or if there is only
 * one key. unbounded: there is no end.
 */
bool shard_range_slot(Slice start, Slice end, bool unbounded, uint16_t *slot);

/* The place of a client's key is `prefix`, so many bytes (0 or SHARD_SORT_KEY_PREFIX), and then the key. */
size_t shard_sort_key_prefix(Placement placement, Slice key, uint8_t prefix[SHARD_SORT_KEY_PREFIX]);

/* Does the place lie at `start` or behind it? */
bool shard_sort_key_is_from(Slice start, Slice prefix, Slice key);

/* Index of the range that has this place: prefix and key as above. REQUIRES at least one range. */
size_t shard_map_find(const ShardMap *m, Slice prefix, Slice key);
/* The range with the place `start`. It lowers *end to the end of that range. */
static inline const ShardRange *
shard_map_piece(const ShardMap *m, const Cut *start, Cut *end)
{
	size_t n, i = shard_map_find(m, slice_of(NULL, 0), cut_slice(start));
	const ShardRange *r = shard_map_ranges(m, &n);

	if (i + 1 < n)
		cut_lower_end(end, r[i + 1].start);
	return &r[i];
}
/* The cut that stands for a client's key when it is compared with bounds. */
Cut shard_sort_key_cut(Placement placement, int database, Slice key);
/* Does a range begin in one of the databases 1 to 15? */
bool shard_map_cuts_databases(const ShardMap *m);
/* The map of one database, whose bounds are that database's keys. `out` points to what `m` points to. OUT_OF_MEMORY. */
KV_CHECK Status shard_map_of_database(const ShardMap *m, int database, ShardMap *out);
/* NULL: no such shard. */
const ShardInfo *shard_map_shard(const ShardMap *m, uint16_t id);

/* The bytes that travel (doc/dev/protocol.md, "Shards"). OUT_OF_MEMORY. */
KV_CHECK Status shard_map_encode(const ShardMap *m, Buf *out);
/* `m` points into `bytes` afterwards. CORRUPT: this is no map; m is empty then. OUT_OF_MEMORY. */
KV_CHECK Status shard_map_decode(ShardMap *m, Slice bytes);
/* The same of a map at the front of `bytes`; *used: its length. */
KV_CHECK Status shard_map_decode_front(ShardMap *m, Slice bytes, size_t *used);
/* What it points to stays with whoever owns it. */
void shard_map_free(ShardMap *m);

#endif
