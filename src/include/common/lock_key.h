/*
 * lock_key.h - the keys of locks, and ids of leases as text. Server and clients both use them.
 *
 * A distributed lock is a queue of ordinary keys. Each belongs to a *lease*, which expires unless its client renews it,
 * so a dead client leaves the queue. The key that was created first holds the lock, so the whole queue has to be in one
 * shard.
 *
 * The lock NAME is the keys "lock:{NAME}/LEASE-NUMBER", one for its holder and one for each waiter. The braces make
 * NAME a hash tag as in Redis Cluster, so the keys stay together where shards divide them by hash. The locks of etcd's
 * API have etcd's own key names instead.
 */
#ifndef COMMON_LOCK_KEY_H
#define COMMON_LOCK_KEY_H

#include <inttypes.h>

#include "common/bytes.h"

#define LOCK_KEY_START "lock:{"
#define LOCK_NAME_MAX 1000
#define LEASE_ID_FORMAT "%016" PRIx64
/* The size of a lease id as hexadecimal text, with its terminating zero. */
#define LEASE_ID_TEXT 17

/* A key of a lock. Its first prefix_len bytes are the same for all waiters. */
typedef struct LockKey {
	char text[sizeof LOCK_KEY_START + LOCK_NAME_MAX + sizeof "}/-4294967295" + LEASE_ID_TEXT];
	size_t len, prefix_len;
} LockKey;

/*
 * Builds the key with which a client of `lease` holds or awaits the lock `name`. Returns BAD_REQUEST if the name is
 * empty, too long, or contains "}".
 */
KV_CHECK Status lock_key_make(LockKey *out, Slice name, uint64_t lease, uint32_t number);

static inline Slice
lock_key_whole(const LockKey *k)
{
	return slice_of(k->text, k->len);
}

static inline Slice
lock_key_prefix(const LockKey *k)
{
	return slice_of(k->text, k->prefix_len);
}

/* Sets *name to the name of the lock that `key` belongs to. Returns false if the key belongs to no lock. */
bool lock_key_name(Slice key, Slice *name);
/*
 * If a range that begins or ends at `bound` would separate the keys of one lock, returns the length of their common
 * prefix. Otherwise returns 0.
 */
size_t lock_key_cut_inside(Slice bound);

/* Parses a lease id of 1 to 16 hexadecimal digits. Returns BAD_REQUEST for any other text, and for 0. */
KV_CHECK Status lease_id_parse(Slice text, uint64_t *id);

#endif
