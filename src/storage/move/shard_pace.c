/*
 * shard_pace.c - the source of a move: writes to the range are slowed if they are faster than the copy.
 *
 * A range of keys moves to another shard, the *target*, while clients write to it. The target copies their changes in
 * rounds, and would never finish if they came faster than it copies.
 *
 * So the target asks for a rate in bytes a second, and the source logs that as STEP_PACE. Thus all its nodes know it,
 * also the next leader. The rate is kept only in shared memory, and lapses after three seconds unless the target asks
 * again. So a target that has died does not slow clients for ever.
 */
#include "common/kv_assert.h"
#include "common/process_local.h"
#include "ipc/lwlock.h"
#include "kvstore_internal.h"
#include "shard_internal.h"
#include "port/clock.h"
#include "shard/pace.h"
#include "storage/kvstore.h"
#include "storage/shard.h"
#include "storage/shard_copy.h"
#include "types/chunk_head.h"

#define LASTS_NS UINT64_C(3000000000)

/* The process that holds the APPLY lock calls this. */
void
shard_pace_set(const MoveStep *s)
{
	KV_DEBUG_ASSERT(lwlock_mine(LWLOCK_APPLY, 0));
	atomic_store(&kvs->shard_pace, s->position);
	atomic_store(&kvs->shard_paced_whole, s->version != PACE_TAKES_CHUNKS);
	atomic_store(&kvs->shard_paced_move, s->move);
	atomic_store(&kvs->shard.paced_until_ns, clock_mono_ns() + LASTS_NS);
}

uint64_t
shard_paced_move(void)
{
	return clock_mono_ns() < atomic_load(&kvs->shard.paced_until_ns) ? atomic_load(&kvs->shard_paced_move)
																	 : 0;
}

uint64_t
shard_copied_bytes(const Op *op)
{
	ChunkHead h;
	bool whole = (op->flags & OP_TYPED) != 0 && head_is_of_chunks(op->value) &&
				 atomic_load(&kvs->shard_paced_whole) && chunk_head_decode(op->value, &h) == ST_OK;

	return op_encoded_size(op) + (whole ? h.length : 0);
}

void
shard_pay(uint64_t bytes)
{
	static PROCESS_LOCAL uint64_t own_ns;
	double rate = (double) atomic_load(&kvs->shard_pace);

	KV_DEBUG_ASSERT(!kvstore_is_reading());
	if (rate > 0)
		throttle_charge(&kvs->shard_paid_ns, &own_ns, bytes, rate);
}
