/*
 * resources.h - the memory and CPU time of all processes of this node, for INFO and /metrics.
 *
 * A node consists of many processes, so the usage of the one that answers says little. Asking the system about each of
 * them is expensive, so the last sum is kept in shared memory for all *backends*, the processes that serve clients.
 */
#ifndef IPC_RESOURCES_H
#define IPC_RESOURCES_H

#include <stddef.h>

#include "port/proc_cpu.h"

typedef struct Resources {
	/* The private memory of all processes, or 0 where the system does not report it. */
	uint64_t private_bytes;
	/* private_bytes plus the resident part of shared memory. */
	uint64_t resident_bytes;
	bool cpu_known;
	/* The CPU time since the server started. It never falls. */
	ProcCpu cpu;
} Resources;

size_t resources_shmem_size(void);
void resources_shmem_init(void *mem);
/* Reports the node's memory and CPU time. The result may be a tenth of a second old. Any backend may call this. */
void resources_measure(Resources *out);
/* Returns the highest number that any backend has passed since the node started. */
uint64_t resources_update_peak(uint64_t used_bytes);

#endif
