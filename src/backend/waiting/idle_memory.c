/*
 * idle_memory.c - a backend gives the memory of a large command back to the system. A backend.
 *
 * malloc() keeps what was freed. That is right while large commands follow each other, because new pages are
 * expensive. So the memory goes back only when none has come for a moment, unless the node has too little for each
 * process to keep so much.
 */
#include "backend/node_memory.h"
#include "backend_internal.h"
#include "common/block_reuse.h"
#include "common/process_local.h"
#include "port/clock.h"
#include "port/proc.h"
#include "storage/wait.h"

#define LARGE_BYTES ((size_t) 256 << 10)
#define QUIET_NS UINT64_C(250000000)

static CLIENT_STATE uint64_t due_ns = WAIT_FOREVER;

uint64_t
idle_memory_tend(void)
{
	size_t taken = block_reuse_taken();

	if (taken >= LARGE_BYTES) {
		if (taken > node_memory_may_keep())
			proc_trim_memory();
		due_ns = clock_mono_ns() + QUIET_NS;
	} else if (due_ns != WAIT_FOREVER && clock_mono_ns() >= due_ns) {
		proc_trim_memory();
		due_ns = WAIT_FOREVER;
	}
	return due_ns;
}
