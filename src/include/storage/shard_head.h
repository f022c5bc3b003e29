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

/*
 * The state of sharding that every request checks, in shared memory. The process that applies the log writes it, and so
 * does kvstore_shard_await() at the start.
 */
typedef struct ShardHead {
	/* The number of the newest table of ranges, from 1 on. It is 0 if there is no table, so this node has all keys. */
	_Atomic uint64_t number;
	/* Not 0 if sort keys begin with the key's hash slot. This is constant once there is a table. */
	_Atomic uint32_t hashed;
	/* How often the versions that clients see were raised by an offset. */
	_Atomic uint32_t bases;
	/*
	 * Not 0 if versions will soon be raised. Clients must then not be told the version of a write that is not applied.
	 */
	_Atomic uint32_t rising;
	/* The monotonic time until which writes to a moving range are slowed, or 0 if they never were. */
	_Atomic uint64_t paced_until_ns;
	/* The version of the last write of the map of shards since the start, or 0 if there was none. */
	_Atomic uint64_t map_version;
} ShardHead;
extern const ShardHead *shard_head;

/* The value of ShardHead.number while a table of ranges is still to come. No client is served until then. */
#define SHARD_AWAITED UINT64_MAX

/*
 * ACCESS_IS_CHECKED is false only in a server that is built to measure what the checks of permissions and shards cost
 * (contrib/kvbench/bench_rights).
 */
#ifdef KVD_UNCHECKED
#define ACCESS_IS_CHECKED false
#else
#define ACCESS_IS_CHECKED true
#endif

/*
 * Returns the number of the shard's table of ranges, which rises with each change. It is 0 if this node has all keys,
 * so that no further check is needed.
 */
static inline uint64_t
shard_number(void)
{
	return ACCESS_IS_CHECKED ? atomic_load_explicit(&shard_head->number, memory_order_acquire) : 0;
}

/*
 * Returns the version of the last write of the map of shards. A copy with a lower version is out of date. That write
 * may become readable only slightly later.
 */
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

/* Returns true if writes to a moving range may be slowed. shard_paced_move() has the exact answer. */
static inline bool
shard_is_paced(void)
{
	return atomic_load_explicit(&shard_head->paced_until_ns, memory_order_relaxed) != 0;
}

/* These are the slow paths of shard_version() and shard_position(), for a shard whose versions were raised. */
uint64_t shard_raised_version(uint64_t position);
uint64_t shard_raised_position(uint64_t version);

/* Converts an applied log position, or a snapshot, to the version that clients see. */
static inline uint64_t
shard_version(uint64_t position)
{
	if (atomic_load_explicit(&shard_head->bases, memory_order_acquire) == 0)
		return position;
	return shard_raised_version(position);
}

/* Converts a version from a client to a log position: the last one whose version is not above it. */
static inline uint64_t
shard_position(uint64_t version)
{
	if (atomic_load_explicit(&shard_head->bases, memory_order_acquire) == 0)
		return version;
	return shard_raised_position(version);
}

#endif
