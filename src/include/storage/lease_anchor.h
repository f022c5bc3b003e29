/*
 * lease_anchor.h - notes that a lease was granted for a key or a lock, so that a move takes it along without any key.
 *
 * A client first gets a *lease*, a TTL that it renews, and then puts keys or locks on it. Each shard has its own
 * leases, and a range that moves to another shard takes along those of its keys. A lease that has no key yet would stay
 * behind.
 *
 * So a *note* ties the lease to the *place* of its intended key in the key order (common/shard_map.h). Notes are system
 * keys with a TTL (doc/dev/formats-leases.md). They sort by place, so one scan finds those of a range.
 */
#ifndef STORAGE_LEASE_ANCHOR_H
#define STORAGE_LEASE_ANCHOR_H

#include "shard/ownership.h"
#include "storage/kvstore.h"

#define LEASE_ANCHOR_KEY_SIZE (2 + CUT_MAX + 1 + 8)

/* The leader, outside a read. Writes the note, unless an older one outlasts the lease. It fails as a write does. */
KV_CHECK Status lease_anchor_write(uint32_t generation, Slice place, uint64_t id, uint64_t ttl_ms,
								   int timeout_ms);

typedef Status (*LeaseAnchorVisit)(void *arg, uint64_t id);

typedef struct LeaseAnchorWalk {
	Lsn since;  /* older notes are skipped */
	Slice from; /* so are those with a lower key */
	LeaseAnchorVisit visit;
	void *arg;
	Buf last; /* result: the key of the last note that is done, if any. The caller frees it */
} LeaseAnchorWalk;

/*
 * Within a read: visits the live leases that have a note in [start, end). An empty end is none.
 * BUSY: continue after `last` in another read. A failure of the visitor ends the walk, too.
 */
KV_CHECK Status lease_anchor_each(Snapshot *s, const Cut *start, const Cut *end, LeaseAnchorWalk *w);

#endif
