/*
 * shard_head.h - what every request needs of sharding: is this node a shard, and which versions do clients see?
 *
 * A node is a shard if it has a table of ranges (storage/shard.h). Inside the engine, a key's version is a position
 * of the log. The version that clients see must also rise when the key arrives from a shard with a longer log. So
 * from some position on, an offset is added, the *base*. Versions are translated outward only, by shard_version().
 * Conditions are compared as the client gave them.
 */
#ifndef STORAGE_SHARD_HEAD_H
#define STORAGE_SHARD_HEAD_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* What every request looks at. In shared memory; writers: holder of APPLY, and kvstore_shard_await() at the start. */
typedef struct ShardHead {
	_Atomic uint64_t number; /* of the table published last, from 1 on; 0: none, this shard has everything */
	_Atomic uint32_t hashed; /* places begin with the key's slot; constant once there is a table */
	_Atomic uint32_t bases;  /* how often versions were raised */
	_Atomic uint32_t rising; /* they will be soon: tell no version of what is not applied yet */
	_Atomic uint64_t paced_until_ns; /* writes to a range that moves are slowed; 0: never were */
	_Atomic uint64_t map_version;    /* of the last write of the map of shards since the start; 0: none */
} ShardHead;
extern const ShardHead *shard_head;

#define SHARD_AWAITED UINT64_MAX /* number: there will be a table, and nobody is served before */

/* False only in a server that is built to measure what judging costs (contrib/kvbench/bench_rights). */
#ifdef KVD_UNJUDGED
#define ACCESS_IS_CHECKED false
#else
#define ACCESS_IS_CHECKED true
#endif

/* 0: this shard has everything, ask no more. Rises with each change of the table. */
static inline uint64_t
shard_number(void)
{
	return ACCESS_IS_CHECKED ? atomic_load_explicit(&shard_head->number, memory_order_acquire) : 0;
}

/* A copy of the map with a lower version is out of date. The write may become readable a moment later. */
static inline uint64_t
shard_map_version(void)
{
	return atomic_load_explicit(&shard_head->map_version, memory_order_acquire);
}

static inline bool
shard_is_hashed(void)
{
	return ACCESS_IS_CHECKED && atomic_load_explicit(&shard_head->hashed, memory_order_relaxed) != 0;
}

static inline bool
shard_rising(void)
{
	return atomic_load_explicit(&shard_head->rising, memory_order_relaxed) != 0;
}

/* Perhaps: shard_paced_move() knows. */
static inline bool
shard_is_paced(void)
{
	return atomic_load_explicit(&shard_head->paced_until_ns, memory_order_relaxed) != 0;
}

/* For the two functions below. */
uint64_t shard_raised_version(uint64_t position);
uint64_t shard_raised_position(uint64_t version);

/* What clients see of a position that is applied, or of a snapshot. */
static inline uint64_t
shard_version(uint64_t position)
{
	if (atomic_load_explicit(&shard_head->bases, memory_order_acquire) == 0)
		return position;
	return shard_raised_version(position);
}

/* Of a version that a client hands back: the last position whose version is not above it. */
static inline uint64_t
shard_position(uint64_t version)
{
	if (atomic_load_explicit(&shard_head->bases, memory_order_acquire) == 0)
		return version;
	return shard_raised_position(version);
}

#endif
