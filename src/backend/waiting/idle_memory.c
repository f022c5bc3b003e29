/*
 * idle_memory.c - a backend gives the memory of a large command back to the system. A backend.
 *
 * malloc() should keep what was freed while large commands follow each other, because new pages are expensive. So the
 * memory goes back only when none has come for a moment, unless the node has too little for each process to keep so
 * much. By itself, glibc keeps less than two large buffers, although even one GET needs two. So it is asked for more.
 */
#include "backend/node_memory.h"
#include "backend/pool.h"
#include "backend_internal.h"
#include "common/block_reuse.h"
#include "common/integer.h"
#include "common/process_local.h"
#include "port/clock.h"
#include "port/proc.h"
#include "storage/wait.h"

#define LARGE_BYTES ((size_t) 256 << 10)
#define QUIET_NS UINT64_C(250000000)
/* How much freed memory malloc() keeps at most while large commands come, and how much it may keep always. */
#define KEPT_BYTES_MAX ((uint64_t) 64 << 20)
#define KEPT_BYTES_MIN ((uint64_t) 1 << 20)

static CLIENT_STATE uint64_t due_ns = WAIT_FOREVER;

static void
keep_for_large_commands(void)
{
	uint64_t share = node_memory_large_share() / max_u64((uint64_t) pool_backends_most(), 1);

	proc_keep_memory(
		max_u64(min_u64(min_u64(share, node_memory_may_keep()), KEPT_BYTES_MAX), KEPT_BYTES_MIN));
}

uint64_t
idle_memory_tend(void)
{
	size_t taken = block_reuse_taken();

	if (taken >= LARGE_BYTES) {
		if (taken > node_memory_may_keep())
			proc_trim_memory();
		if (due_ns == WAIT_FOREVER)
			keep_for_large_commands();
		due_ns = clock_mono_ns() + QUIET_NS;
	} else if (due_ns != WAIT_FOREVER && clock_mono_ns() >= due_ns) {
		proc_keep_memory(KEPT_BYTES_MIN);
		proc_trim_memory();
		due_ns = WAIT_FOREVER;
	}
	return due_ns;
}
