/*
 * lease_anchor.h - records that a lease was granted for a key or a lock, so that a move takes it along without any key.
 *
 * A client first gets a *lease*, a TTL that it renews, and then puts keys or locks on it. Each shard has its own
 * leases, and a range that moves to another shard takes along those of its keys. A lease that has no key yet would stay
 * behind.
 *
 * So a lease anchor ties the lease to the sort key of its intended key (common/shard_map.h). Anchors are system
 * keys with a TTL (doc/dev/formats-leases.md). They are ordered by sort key, so one scan finds those of a range.
 */
#ifndef STORAGE_LEASE_ANCHOR_H
#define STORAGE_LEASE_ANCHOR_H

#include "shard/ownership.h"
#include "storage/kvstore.h"

#define LEASE_ANCHOR_KEY_SIZE (2 + CUT_MAX + 1 + 8)

/*
 * Stores an anchor that ties the lease `id` to the sort key `sort_key`, unless an older anchor outlasts the lease. Runs
 * on the leader outside of a read, and fails as a write does.
 */
KV_CHECK Status lease_anchor_write(uint32_t generation, Slice sort_key, uint64_t id, uint64_t ttl_ms,
								   int timeout_ms);

typedef Status (*LeaseAnchorVisit)(void *arg, uint64_t id);

typedef struct LeaseAnchorWalk {
	/* Anchors with a version below this one are skipped. */
	Lsn since;
	/* Anchors with a key below this one are skipped. */
	Slice from;
	LeaseAnchorVisit visit;
	void *arg;
	/* The result: the key of the last anchor that is done, if any. The caller frees it. */
	Buf last;
} LeaseAnchorWalk;

/*
 * Visits the live leases that have an anchor in [start, end). An empty `end` means no bound. Returns BUSY if the caller
 * has to continue after w->last in another read. A failure of the visitor ends the walk, too. REQUIRES an open read.
 */
KV_CHECK Status lease_anchor_each(Snapshot *s, const Cut *start, const Cut *end, LeaseAnchorWalk *w);

#endif
