/*
 * batch_sched.c - switches a backend to batch scheduling (SCHED_BATCH) while many clients are busy.
 *
 * Batch scheduling saves context switches when there are many busy clients, but it adds latency when there
 * are few. So each backend adds its number of receives to a shared counter once in BATCH_SCHED_SAMPLE_NS, and counts
 * that as one sample. The growth of the two counters tells how busy the other backends are, and how many of them are
 * active. Both have to be high. batch_sched.h has the measurements. Runs in backends, without locks.
 */
#include "batch_sched.h"

#include "common/process_local.h"
#include "port/clock.h"
#include "port/proc.h"

static BatchSchedShared *node;
static CLIENT_STATE BatchSched mine;
/* True if this file has switched the process to batch scheduling. */
static CLIENT_STATE bool is_batch;

/* Returns true if the other backends' receives and samples during `ns` are enough for batch scheduling. */
static bool
has_many_active_backends(uint64_t receives, uint64_t samples, uint64_t ns)
{
	return receives >= ns / (SECOND_NS / BATCH_SCHED_RATE) &&
		   samples >= ns / (BATCH_SCHED_SAMPLE_NS / BATCH_SCHED_BACKENDS);
}

bool
batch_sched_count(BatchSched *c, BatchSchedShared *shared, uint64_t now_ns)
{
	BatchSchedSample now = { .ns = now_ns };

	c->receives++;
	if (now_ns - c->last.ns < BATCH_SCHED_SAMPLE_NS)
		return c->is_batching;
	now.receives =
		atomic_fetch_add_explicit(&shared->receives, c->receives - c->added_receives, memory_order_relaxed) -
		c->added_receives;
	now.samples = atomic_fetch_add_explicit(&shared->samples, 1, memory_order_relaxed) - c->samples++;
	c->added_receives = c->receives;
	c->is_batching = c->earlier.ns != 0 &&
					 has_many_active_backends(now.receives - c->earlier.receives,
											  now.samples - c->earlier.samples, now_ns - c->earlier.ns);
	c->earlier = c->last;
	c->last = now;
	return c->is_batching;
}

size_t
batch_sched_shmem_size(void)
{
	return sizeof *node;
}

void
batch_sched_shmem_init(void *mem)
{
	node = mem;
	atomic_init(&node->receives, 0);
	atomic_init(&node->samples, 0);
}

uint64_t
batch_sched_count_requests(int slot, bool schedules)
{
	uint64_t now = clock_mono_ns();
	bool before = mine.is_batching;

	if (batch_sched_count(&mine, node, now) == before)
		return now;
	if (is_batch)
		proc_sched_batch_end();
	is_batch = schedules && mine.is_batching && slot % BATCH_SCHED_ORDINARY != 0 && proc_sched_batch_begin();
	return now;
}
