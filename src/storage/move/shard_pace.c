/*
 * shard_pace.c - the source of a move: writes to the range are slowed if they are faster than the copy.
 *
 * The target asks for it again and again (STEP_PACE); when it does not any more, writes are as fast as before. Every
 * node knows, so the next leader does, too. Nothing of it is stored.
 */
#include "common/process_local.h"
#include "kvstore_internal.h"
#include "shard_internal.h"
#include "port/clock.h"
#include "storage/shard.h"

#define LASTS_NS UINT64_C(3000000000)

/* Holder of APPLY. */
void
shard_pace_set(uint64_t move, uint64_t rate)
{
	atomic_store(&kvs->shard_pace, rate);
	atomic_store(&kvs->shard_paced_move, move);
	atomic_store(&kvs->shard.paced_until_ns, clock_mono_ns() + LASTS_NS);
}

uint64_t
shard_paced_move(void)
{
	return clock_mono_ns() < atomic_load(&kvs->shard.paced_until_ns) ? atomic_load(&kvs->shard_paced_move)
																	 : 0;
}

void
shard_pay(uint64_t bytes)
{
	static PROCESS_LOCAL uint64_t own_ns;
	double rate = (double) atomic_load(&kvs->shard_pace);

	if (rate > 0)
		throttle_charge(&kvs->shard_paid_ns, &own_ns, bytes, rate);
}
