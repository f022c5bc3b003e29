/*
 * cgroup.c - reads the limits of control groups from their files (port/cgroup.h).
 *
 * In a container, the machine's memory and CPUs are more than kvd may use, and sizing itself by them could get it
 * killed. Linux has two versions of these files, and a parent group limits its children, so the lowest of all values
 * counts.
 */
#include "port/cgroup.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "common/integer.h"
#include "port/proc.h"

#define TEXT_MAX 4096
#define NO_LIMIT UINT64_MAX

typedef uint64_t LimitOf(const char *folder);

/* Returns the number in this column of a control group's file. A missing file, "max" and -1 give NO_LIMIT. */
static uint64_t
number_in(const char *folder, const char *file, int column)
{
	char path[3 * TEXT_MAX], text[64], *at = text;
	long long number = 0;

	snprintf(path, sizeof path, "%s/%s", folder, file);
	if (!proc_read_text(path, text, sizeof text))
		return NO_LIMIT;
	for (int i = 0; i <= column; i++)
		number = strtoll(at, &at, 10);
	return number > 0 ? (uint64_t) number : NO_LIMIT;
}

/*
 * Returns the lowest memory limit of the control group in `folder`. memory.high counts as a limit, too. Above it the
 * kernel slows a group down until it frees memory, which shared memory never does.
 */
static uint64_t
memory_of(const char *folder)
{
	return min_u64(min_u64(number_in(folder, "memory.max", 0), number_in(folder, "memory.high", 0)),
				   number_in(folder, "memory.limit_in_bytes", 0));
}

static uint64_t
cpus_of(const char *folder)
{
	uint64_t quota = min_u64(number_in(folder, "cpu.max", 0), number_in(folder, "cpu.cfs_quota_us", 0));
	uint64_t period = min_u64(number_in(folder, "cpu.max", 1), number_in(folder, "cpu.cfs_period_us", 0));

	return quota == NO_LIMIT || period == NO_LIMIT ? NO_LIMIT : (quota + period - 1) / period;
}

/*
 * Returns the lowest limit of this process's group and its ancestors in one hierarchy. `mark` is the text before the
 * group's path in /proc/self/cgroup. The root always counts, because a container's own group looks like the root.
 */
static uint64_t
lowest(const char *hierarchy, const char *mark, LimitOf *limit_of)
{
	const char *test = getenv("KVD_TEST_CGROUPS"), *root = test != NULL ? test : "/sys/fs/cgroup";
	char text[TEXT_MAX], folder[2 * TEXT_MAX], *end;
	const char *group = NULL;
	uint64_t limit = NO_LIMIT;

	snprintf(folder, sizeof folder, "%s/self", root);
	if (proc_read_text(test != NULL ? folder : "/proc/self/cgroup", text, sizeof text))
		group = strstr(text, mark);
	group = group != NULL ? group + strlen(mark) : "";
	snprintf(folder, sizeof folder, "%s%s%.*s/", root, hierarchy, (int) strcspn(group, "\n"), group);
	while ((end = strrchr(folder, '/')) != NULL &&
		   (size_t) (end - folder) >= strlen(root) + strlen(hierarchy)) {
		*end = '\0';
		limit = min_u64(limit, limit_of(folder));
	}
	return limit;
}

uint64_t
cgroup_memory_bytes(void)
{
	return min_u64(lowest("", "0::", memory_of), lowest("/memory", ":memory:", memory_of));
}

/* Version 1 of control groups mostly mounts the controllers cpu and cpuacct together, with the link "cpu" to them. */
uint64_t
cgroup_cpus(void)
{
	static const char *const marks[] = { ":cpu:", ":cpu,cpuacct:", ":cpuacct,cpu:" };
	uint64_t cpus = lowest("", "0::", cpus_of);

	for (size_t i = 0; i < sizeof marks / sizeof *marks; i++)
		cpus = min_u64(cpus, lowest("/cpu", marks[i], cpus_of));
	return cpus;
}

static uint64_t
processes_of(const char *folder)
{
	return number_in(folder, "pids.max", 0);
}

uint64_t
cgroup_processes(void)
{
	uint64_t most = min_u64(lowest("", "0::", processes_of), lowest("/pids", ":pids:", processes_of));
#ifdef RLIMIT_NPROC
	struct rlimit r;

	if (getrlimit(RLIMIT_NPROC, &r) == 0 && r.rlim_cur != RLIM_INFINITY)
		most = min_u64(most, r.rlim_cur);
#endif
	return most;
}
