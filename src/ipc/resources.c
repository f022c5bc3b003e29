/*
 * resources.c - adds up the memory and CPU time of all processes of the node, for INFO and /metrics.
 *
 * That takes reads of /proc for each process, and a node may have thousands. Redis client libraries send INFO whenever
 * they connect. So the last sum is kept in shared memory, and reused for a tenth of a second.
 *
 * Runs without locks in the *backends*, the processes that serve clients.
 */
#include "ipc/resources.h"

#include <string.h>

#include "ipc/nodestate.h"
#include "ipc/procslot.h"
#include "port/clock.h"
#include "port/proc.h"

#define FRESH_NS (100 * MS_NS)

/* The cached measurement of the node's memory and processor time. Any backend writes any field. */
typedef struct Measured {
	_Alignas(64) _Atomic uint64_t at_ns; /* When the sum was last measured, or 0 if never. */
	_Atomic uint64_t private_bytes, peak_bytes;
	_Atomic uint64_t user_ms, system_ms;
	_Atomic bool cpu_known;
} Measured;

static Measured unshared, *last = &unshared; /* Tests run backends without a postmaster. */

size_t
resources_shmem_size(void)
{
	return sizeof(Measured);
}

void
resources_shmem_init(void *mem)
{
	last = memset(mem, 0, sizeof(Measured));
}

static uint64_t
raise_to(_Atomic uint64_t *highest, uint64_t value)
{
	uint64_t before = atomic_load(highest);

	while (before < value && !atomic_compare_exchange_weak(highest, &before, value))
		continue;
	return before > value ? before : value;
}

/*
 * Measures all processes, and stores the sums in shared memory. The CPU time of a process that ends goes to the
 * postmaster. The postmaster is asked first, so such a process may be missed once, but never counts twice.
 */
static void
measure(void)
{
	uint64_t bytes = proc_private_bytes(nodestate()->postmaster_pid);
	ProcCpu cpu = { 0 };

	if (proc_add_cpu(nodestate()->postmaster_pid, &cpu))
		atomic_store(&last->cpu_known, true);
	for (int i = 0, slots = procslot_high_water(); i < slots; i++) {
		long pid = atomic_load(&procslot_get(i)->pid);

		if (atomic_load(&procslot_get(i)->state) == PROC_LIVE && proc_add_cpu(pid, &cpu))
			bytes += proc_private_bytes(pid);
	}
	atomic_store(&last->private_bytes, bytes);
	(void) raise_to(&last->user_ms, cpu.user_ms);
	(void) raise_to(&last->system_ms, cpu.system_ms);
	atomic_store(&last->at_ns, clock_mono_ns());
}

void
resources_measure(Resources *out)
{
	uint64_t at_ns = atomic_load(&last->at_ns);

	if (at_ns == 0 || clock_mono_ns() - at_ns >= FRESH_NS)
		measure();
	*out = (Resources){ .private_bytes = atomic_load(&last->private_bytes),
						.cpu_known = atomic_load(&last->cpu_known),
						.cpu = { atomic_load(&last->user_ms), atomic_load(&last->system_ms) } };
	out->resident_bytes = out->private_bytes + atomic_load(&nodestate()->memory_taken);
}

uint64_t
resources_update_peak(uint64_t used_bytes)
{
	return raise_to(&last->peak_bytes, used_bytes);
}
