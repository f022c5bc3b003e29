/*
 * nodestate.c - the node's view of itself; who writes what is said in ipc/nodestate.h. No locks.
 */
#include "ipc/nodestate.h"

#include <string.h>

#include "common/process_local.h"
#include "port/clock.h"

static NodeState *state;
static CLIENT_STATE uint32_t reloads_seen;

size_t
nodestate_shmem_size(void)
{
	return sizeof(NodeState);
}

void
nodestate_shmem_init(void *mem)
{
	state = mem;
	memset(state, 0, sizeof *state);
	reloads_seen = 0;
}

NodeState *
nodestate(void)
{
	return state;
}

bool
nodestate_take_reload(void)
{
	uint32_t reloads = atomic_load(&state->reloads);

	if (reloads == reloads_seen)
		return false;
	reloads_seen = reloads;
	return true;
}

Status
nodestate_check_refilled(void)
{
	if (atomic_load_explicit(&state->refilling, memory_order_acquire) == 0)
		return ST_OK;
	return status_fail(ST_STARTING, "this node is being repaired, and lacks data: ask another node");
}

void
nodestate_note_probe(void)
{
	atomic_store(&nodestate()->probed_before_ms, atomic_exchange(&nodestate()->probed_ms, clock_mono_ms()));
}

bool
nodestate_is_polled(void)
{
	enum { TWO_PROBES_MS = 60000 };
	uint64_t before_ms = atomic_load(&nodestate()->probed_before_ms);

	return before_ms != 0 && clock_mono_ms() - before_ms <= TWO_PROBES_MS;
}
