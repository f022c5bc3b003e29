/*
 * lease_follow.h - has a lease go with a key or a lock to another shard, even while no key is on it.
 */
#ifndef BACKEND_LEASE_FOLLOW_H
#define BACKEND_LEASE_FOLLOW_H

#include "backend/lease.h"

/*
 * Call it after a grant or a renewal, with the client's key or the prefix of the lock. It fails as they do.
 * WRONG_SHARD: the key has just left, perhaps without the lease. So the request has to be repeated there.
 */
KV_CHECK Status op_lease_follow(const LeaseRenewal *lease, Slice key, int timeout_ms);

#endif
