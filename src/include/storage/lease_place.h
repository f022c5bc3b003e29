/*
 * lease_place.h - notes that a lease was granted for a key or a lock, so that a move takes it along without any key.
 *
 * A note is a key of the system with a deadline (doc/formats-leases.md). Notes are in the order of their places.
 */
#ifndef STORAGE_LEASE_PLACE_H
#define STORAGE_LEASE_PLACE_H

#include "shard/ownership.h"
#include "storage/kvstore.h"

#define LEASE_PLACE_KEY_SIZE (2 + CUT_MAX + 1 + 8)

/* The leader, outside a read. Writes the note, unless an older one outlasts the lease. It fails as a write does. */
KV_CHECK Status lease_place_note(uint32_t generation, Slice place, uint64_t id, uint64_t ttl_ms,
								 int timeout_ms);

typedef Status (*LeasePlaceVisit)(void *arg, uint64_t id);
/*
 * Within a read: visits the live leases that have a note in [start, end), written from `since` on. An empty end is
 * none. BUSY: there are more than one read may look at. A failure of the visitor ends the walk, too.
 */
KV_CHECK Status lease_place_each(Snapshot *s, const Cut *start, const Cut *end, Lsn since,
								 LeasePlaceVisit visit, void *arg);

#endif
