/*
 * op_lease_follow.c - makes a lease move to another shard with its key, even while that key does not exist.
 *
 * A range that moves takes along the leases of its keys. But a client gets its lease before it writes the key or takes
 * the lock, and a move in between would leave the lease behind. So a grant or a renewal that names a key stores a
 * *lease anchor*: a system key that ties the lease to that key's position (storage/lease_anchor.h). The move reads
 * these anchors.
 *
 * If the range is just leaving, the anchor may come too late. The request then waits for the outcome of the move, and
 * has to be repeated at the new shard if the key has gone. Runs in a backend of the leader; see backend/lease.h.
 */
#include "backend/lease.h"

#include "backend/seen_bounds.h"
#include "backend/shards.h"
#include "ops_internal.h"
#include "port/clock.h"
#include "storage/lease_anchor.h"
#include "storage/shard.h"

/*
 * Waits while the key's range is leaving, and then checks that this shard still has it. The last pass of a move copies
 * only the lease anchors from before its FREEZE record, so a later anchor has to wait for the outcome.
 */
static Status
await_owned(uint32_t generation, Slice key, int timeout_ms)
{
	Cut sort_key = shards_sort_key(key, 0);
	uint64_t deadline_ns = clock_mono_ns() + (uint64_t) timeout_ms * 1000000;

	for (;;) {
		uint64_t number;
		const Ownership *o = shard_table(&number);

		if (o->range[ownership_at(o, &sort_key)].state != RANGE_LEAVING)
			return op_check_keys(&key, 1, 1, 0);
		KV_TRY(shard_wait(generation, number, deadline_ns));
	}
}

Status
op_lease_follow(const LeaseRenewal *lease, Slice key, int timeout_ms)
{
	uint32_t generation = wal_generation();
	Buf memory = { 0 };
	uint64_t number;
	Slice internal;
	Status st;

	if (shard_table(&number) == NULL || seen_key_is_hidden(key))
		return ST_OK;
	st = op_key_copy(key, &memory, &internal);
	if (st == ST_OK)
		st = lease_anchor_write(generation, op_sort_key(internal), lease->id, lease->ttl_ms, timeout_ms);
	if (st == ST_OK)
		st = await_owned(generation, key, timeout_ms);
	buf_free(&memory);
	return st == ST_NOT_LEADER ? replstate_not_leader() : st;
}
