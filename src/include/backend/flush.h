/*
 * flush.h - emptying a database in a transaction. The keys of locks stay, or a lock would get a second holder.
 *
 * kvd's own locks are strings in database 0 that are named "lock:{NAME}/..." and attached to leases (backend/lock.h),
 * so FLUSHDB and FLUSHALL cannot simply delete the whole range of a database (its *keyspace*). These functions delete
 * the ranges around those keys. The locks of etcd's API have other names, and are deleted like any key.
 */
#ifndef BACKEND_FLUSH_H
#define BACKEND_FLUSH_H

#include "backend/txn.h"

/* Returns true if this entry belongs to a holder or a waiter of a lock, so that a flush must keep it. */
bool flush_spares(const Entry *e);
/* Deletes this shard's keys of a keyspace by ranges. REQUIRES a transaction of the client. */
KV_CHECK Status flush_by_ranges(Client *c, uint8_t space);
/* Like flush_by_ranges(), for the hash slots [from, to) of database 0. REQUIRES hashed keys. */
KV_CHECK Status flush_slots(Client *c, uint32_t from, uint32_t to);
/* Returns false if the store already keeps enough range deletions that further ones would soon cut history short. */
bool flush_may_use_ranges(void);

#endif
