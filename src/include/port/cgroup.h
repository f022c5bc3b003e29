/*
 * cgroup.h - the limits that Linux' control groups put on this process. Any process.
 *
 * In a container, kvd has to size its memory and its number of processes by these limits, and not by the machine.
 *
 * A limit is the lowest one of the process's own group and of the groups above it, in version 1 or 2.
 */
#ifndef PORT_CGROUP_H
#define PORT_CGROUP_H

#include <stdint.h>

/*
 * Returns the control group's memory limit in bytes. This and the functions below return UINT64_MAX if there is no
 * limit.
 */
uint64_t cgroup_memory_bytes(void);
/* Returns how many CPUs the control group's quota of CPU time can keep busy, rounded up. */
uint64_t cgroup_cpus(void);
/* Returns the control group's limit on processes, or that of the user (ulimit -u) if it is lower. */
uint64_t cgroup_processes(void);

#endif
