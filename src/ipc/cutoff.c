/*
 * cutoff.c - the time from which a backend logs no more writes for its client (ipc/cutoff.h).
 *
 * A node forwards its clients' writes to the leader, where a *backend* process logs them. A delayed write must not
 * take effect after the forwarding node has given up, because it could overwrite a newer value. So that node sets a
 * deadline, the *cutoff*. A timeout would start late along with the request, and the nodes' clocks differ. So the
 * deadline is a time on a clock that is kept here for each connection, and starts when it is first read.
 */
#include "ipc/cutoff.h"

#include "common/integer.h"
#include "common/kv_assert.h"
#include "port/clock.h"

static Cutoff without_client;
CLIENT_STATE PROCESS_LOCAL Cutoff *cutoff = &without_client;

uint64_t
cutoff_clock_ms(void)
{
	uint64_t now = clock_mono_ns();

	if (cutoff->clock_began_ns == 0)
		cutoff->clock_began_ns = now;
	return (now - cutoff->clock_began_ns) / MS_NS;
}

void
cutoff_set(uint64_t clock_ms)
{
	bool never = clock_ms == 0 || clock_ms > (UINT64_MAX - cutoff->clock_began_ns) / MS_NS;

	cutoff_set_at(never ? 0 : cutoff->clock_began_ns + clock_ms * MS_NS);
}

void
cutoff_set_at(uint64_t mono_ns)
{
	atomic_store_explicit(&cutoff->at_ns, mono_ns, memory_order_relaxed);
	cutoff->missed = false;
}

void
cutoff_now(void)
{
	atomic_store_explicit(&cutoff->at_ns, 1, memory_order_relaxed);
}

bool
cutoff_refuses(void)
{
	uint64_t at_ns = cutoff_at_ns();

	if (at_ns == 0)
		return false;
	cutoff->missed = clock_mono_ns() >= at_ns;
	return cutoff->missed;
}

bool
cutoff_is_fenced(uint64_t gate_from, uint64_t log_end)
{
	bool is_for_other_leader = cutoff->since < gate_from || cutoff->since > log_end;
	bool was_recalled = cutoff->since <= atomic_load(cutoff->fence);

	KV_DEBUG_ASSERT(cutoff->fence != NULL);
	cutoff->missed |= is_for_other_leader || was_recalled;
	return cutoff->missed;
}

uint64_t
cutoff_for_busy(uint64_t since_ns)
{
	uint64_t at_ns = cutoff_at_ns();

	return at_ns == 0 ? UINT64_MAX
					  : max_u64(at_ns, since_ns + CUTOFF_BUSY_NS + CUTOFF_MARGIN_NS) - CUTOFF_MARGIN_NS;
}

bool
cutoff_refuses_busy(uint64_t since_ns)
{
	cutoff->missed |= clock_mono_ns() >= cutoff_for_busy(since_ns);
	return cutoff->missed;
}
