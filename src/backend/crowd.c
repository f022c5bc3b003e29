/* crowd.c - throughput scheduling while the node has a crowd of clients; see crowd.h. Runs in backends; no locks. */
#include "crowd.h"

#include "port/proc.h"

#define SECOND_NS UINT64_C(1000000000)

void
crowd_receive(Crowd *c, CrowdShared *shared, uint64_t now_ns)
{
	uint64_t before;
	bool crowded;

	c->own++;
	if (now_ns - c->looked_ns < CROWD_LOOK_NS)
		return;
	before = atomic_fetch_add_explicit(&shared->receives, c->own, memory_order_relaxed);
	crowded = c->looked_ns != 0 && before - c->seen >= (now_ns - c->looked_ns) / (SECOND_NS / CROWD_RATE);
	c->seen = before + c->own;
	c->own = 0;
	c->looked_ns = now_ns;
	if (crowded && !c->batch) {
		c->batch = proc_sched_batch_begin();
	} else if (!crowded && c->batch) {
		proc_sched_batch_end();
		c->batch = false;
	}
}
