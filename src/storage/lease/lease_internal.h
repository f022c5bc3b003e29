/*
 * lease_internal.h - what the engine's other files use of leases.
 *
 * A client's *lease* has a TTL, and its keys are deleted unless it is renewed in time (storage/lease.h). All replicas
 * must agree on whether it lives. So the process that applies the log, under the lock APPLY, first checks (*judges*)
 * each operation by the stored state and the log's time, and then carries it out. The *index* lists each lease's keys.
 */
#ifndef STORAGE_LEASE_LEASE_INTERNAL_H
#define STORAGE_LEASE_LEASE_INTERNAL_H

#include "storage/kvstore.h"
#include "storage/lease.h"
#include "storage/op.h"
#include "storage/shard.h"

/* ---- lease_apply.c */
/* Is the move that brings keys of the lease still under way, by this table (NULL: there is none)? */
bool lease_is_coming(const Lease *lease, const Ownership *o);
/* Has that move ended? Then the lease lives, whatever its deadline, until it is settled. */
bool lease_has_arrived(const Lease *lease, const Ownership *o);
/* Does the lease live, in the state below `below` and at this log time? OK, LEASE_GONE; others: cannot tell. */
KV_CHECK Status lease_check_alive(uint64_t id, Lsn below, uint64_t now_ms);
/* REQUIRES APPLY, and an empty batch. Does an OP_LEASE hold? OK, CONDITION_FAILED; others: cannot tell. */
KV_CHECK Status lease_evaluate_op(const Op *op, Lsn below, uint64_t now_ms);
/* REQUIRES the same as apply_entry(). Carry out an OP_LEASE that holds. */
KV_CHECK Status lease_apply(const Op *op, Lsn below, uint64_t version, uint64_t now_ms);
/* REQUIRES the same. The operation has put its key on a lease. */
void lease_add_index(const Op *op, uint64_t version);

/* ---- lease_read.c */
/* As lease_walk_on() over leases, without those in damaged blocks. Older states that such a block hides may show. */
KV_CHECK Status lease_walk_on_readable(LeaseWalk *w, Snapshot *s, LeaseWalkVisit visit, void *arg);
/* Start: note whether memtables and tables have leases. */
KV_CHECK Status lease_open(void);
/* Within a read: count the leases that have not ended. *all is false if that has met a limit. */
KV_CHECK Status lease_count(Snapshot *s, uint64_t *n, bool *all);

/*
 * If that is due, prefetches the keys that the index names from `from` on. That is an index key of the first of these
 * leases. n 0: of all leases.
 */
void lease_prefetch(Snapshot s, Slice from, const uint64_t *ids, size_t n);

/* ---- lease_bridge.c */
/* A new leader's clean-up process calls this repeatedly until the log from before its term is applied. */
KV_CHECK Status lease_bridge(uint32_t generation);

#endif
