/*
 * proc_cpu.c - the CPUs that a process may use, and the time that it has used. Any process.
 *
 * The number of CPUs decides how many processes serve clients, so it has to respect the affinity mask and a
 * container's quota. The times are for monitoring. They come from /proc, because getrusage() cannot ask about another
 * running process.
 */
#define _GNU_SOURCE
#include "port/proc_cpu.h"

#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/integer.h"
#include "port/cgroup.h"
#include "port/proc.h"

/*
 * In /proc/PID/stat, this many fields lie between the name in parentheses and utime, stime, cutime and cstime
 * (proc(5)).
 */
#define FIELDS_BEFORE 11
#define TIMES 4

bool
proc_add_cpu(long pid, ProcCpu *sum)
{
	long hertz = sysconf(_SC_CLK_TCK);
	char path[48], text[512], *at;
	uint64_t ticks[TIMES];

	snprintf(path, sizeof path, "/proc/%ld/stat", pid);
	if (hertz <= 0 || !proc_read_text(path, text, sizeof text))
		return false;
	at = strrchr(text, ')');
	for (int i = 0; i <= FIELDS_BEFORE && at != NULL; i++)
		at = strchr(at + 1, ' ');
	if (at == NULL)
		return false;
	for (int i = 0; i < TIMES; i++)
		ticks[i] = strtoull(at, &at, 10);
	sum->user_ms += (ticks[0] + ticks[2]) * 1000 / (uint64_t) hertz;
	sum->system_ms += (ticks[1] + ticks[3]) * 1000 / (uint64_t) hertz;
	return true;
}

/* Returns the number of CPUs in the scheduler's affinity mask, which reflects taskset and the cpuset of a container. */
static long
cpus_allowed(void)
{
#if defined __linux__ && defined CPU_COUNT
	cpu_set_t set;

	if (sched_getaffinity(0, sizeof set, &set) == 0)
		return CPU_COUNT(&set);
#endif
#ifdef _SC_NPROCESSORS_ONLN
	return sysconf(_SC_NPROCESSORS_ONLN);
#else
	return 1;
#endif
}

int
proc_cpu_count(void)
{
	long n = cpus_allowed();

	return n > 1 ? (int) min_u64((uint64_t) n, cgroup_cpus()) : 1;
}
