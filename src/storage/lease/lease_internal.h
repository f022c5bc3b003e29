/*
 * lease_internal.h - what the engine's other files use of leases.
 *
 * A client's *lease* has a TTL, and its keys are deleted unless it is renewed in time (storage/lease.h). All replicas
 * must agree on whether it lives. So the process that applies the log, under the lock APPLY, first checks
 * each operation by the stored state and the log's time, and then carries it out. The *index* lists each lease's keys.
 */
#ifndef STORAGE_LEASE_LEASE_INTERNAL_H
#define STORAGE_LEASE_LEASE_INTERNAL_H

#include "storage/kvstore.h"
#include "storage/lease.h"
#include "storage/op.h"
#include "storage/shard.h"

/* ---- lease_apply.c */
/* Returns true if the move that brings keys of the lease is still under way, by the table `o`, which may be NULL. */
bool lease_is_coming(const Lease *lease, const Ownership *o);
/*
 * Returns true if the move that brought the lease has ended. The lease then lives, whatever its deadline, until a
 * LEASE_SETTLE is applied.
 */
bool lease_has_arrived(const Lease *lease, const Ownership *o);
/*
 * Returns OK if the lease is alive in the state below the position `below` and at the log time now_ms, and LEASE_GONE
 * if not. Any other status means that this cannot be determined.
 */
KV_CHECK Status lease_check_alive(uint64_t id, Lsn below, uint64_t now_ms);
/*
 * Returns OK if an OP_LEASE takes effect, and CONDITION_FAILED if not. Any other status means that this cannot be
 * determined. REQUIRES APPLY, and an empty batch.
 */
KV_CHECK Status lease_evaluate_op(const Op *op, Lsn below, uint64_t now_ms);
/* Applies an OP_LEASE that lease_evaluate_op() has accepted. REQUIRES what apply_entry() requires. */
KV_CHECK Status lease_apply(const Op *op, Lsn below, uint64_t version, uint64_t now_ms);
/* Adds the index key for an operation that has put its key on a lease. REQUIRES what apply_entry() requires. */
void lease_add_index(const Op *op, uint64_t version);

/* ---- lease_read.c */
/* Works like lease_walk_on() over leases, but skips damaged blocks. Older states that such a block hides may show. */
KV_CHECK Status lease_walk_on_readable(LeaseWalk *w, Snapshot *s, LeaseWalkVisit visit, void *arg);
/* Records whether memtables and tables have leases, so that the reaper runs. The start calls this. */
KV_CHECK Status lease_open(void);
/* Counts the leases that have not ended. *all is false if the count stopped at a limit. REQUIRES an open read. */
KV_CHECK Status lease_count(Snapshot *s, uint64_t *n, bool *all);

/*
 * Prefetches the keys that are on these leases, if a prefetch is due. It begins at `from`, an index key of the first
 * lease. If `n` is 0, it covers all leases.
 */
void lease_prefetch(Snapshot s, Slice from, const uint64_t *ids, size_t n);

/* ---- lease_bridge.c */
/*
 * Renews the leases that would expire while a new leader cannot take writes. The reaper calls this repeatedly until the
 * log from before its term is applied.
 */
KV_CHECK Status lease_bridge(uint32_t generation);

#endif
