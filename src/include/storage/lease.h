/*
 * lease.h - clients' leases as replicated state.
 *
 * A lease has an id, a TTL and a user. It ends when it is not renewed within its TTL, and the keys that were put on it
 * are deleted then. Grant, renewal and revocation are operations of the log, and apply decides them (rule A4). So an
 * old leader can neither end nor renew a lease, and a new one knows what is left of it.
 *
 * Deadlines of leases are in *lease time*: log time without its steps. It passes only under a leader.
 *
 * State, in the system keyspace. Ids in keys are big-endian, numbers in values little-endian:
 *
 *   lease   key 0 'l' id:8        value: ttl:8 deadline:8 user
 *   index   key 0 'k' id:8 key    value: none. The internal key was put on this lease; it may have left it since
 *
 * A lease is *over* once lease time has reached its deadline. It cannot be renewed then, and it takes no more keys.
 * It has *ended* when its keys and its own key are deleted, which follows at once.
 */
#ifndef STORAGE_LEASE_H
#define STORAGE_LEASE_H

#include "storage/op.h"

#define LEASE_TAG 'l'
#define LEASE_INDEX_TAG 'k'
#define LEASE_KEY_SIZE 10

#define LEASE_TTL_MIN_MS 1000
#define LEASE_TTL_MAX_MS UINT64_C(9000000000000)
/* The longest client's key that may be put on a lease. Its index key is longer, and has to be a valid key. */
#define LEASE_KEY_MAX 65000

/*
 * The internal key of a lease. A waiter that wants to learn of the lease's end watches this key: each operation that
 * revokes or ends the lease names it. Renewals name it, too.
 */
static inline Slice
lease_key(uint64_t id, uint8_t out[LEASE_KEY_SIZE])
{
	out[0] = KEYSPACE_SYSTEM;
	out[1] = LEASE_TAG;
	for (int i = 0; i < 8; i++)
		out[2 + i] = (uint8_t) (id >> (56 - 8 * i));
	return slice_of(out, LEASE_KEY_SIZE);
}

#endif
