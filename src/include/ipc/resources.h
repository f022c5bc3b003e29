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
	uint64_t private_bytes;  /* of all processes; 0 where the system does not tell */
	uint64_t resident_bytes; /* these, and the shared memory that is taken */
	bool cpu_known;
	ProcCpu cpu; /* since the server started. It never falls */
} Resources;

size_t resources_shmem_size(void);
void resources_shmem_init(void *mem);
/* Any backend. The result may be a tenth of a second old. */
void resources_measure(Resources *out);
/* Returns the highest number that any backend has passed since the node started. */
uint64_t resources_note_peak(uint64_t used_bytes);

#endif
