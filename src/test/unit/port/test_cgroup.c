/* test_cgroup.c - CPUs are counted by the lowest quota of the control groups, in both of their versions. */
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <setjmp.h>
#include <cmocka.h>

#include <stdio.h>
#include <string.h>

#include "port/cgroup.h"
#include "port/proc.h"

#define SELF "/proc/self/cgroup"
#define FILES(...) (files = (const char *const[]){ __VA_ARGS__, NULL })

static const char *const *files; /* paths and contents in turn */

bool __wrap_proc_read_text(const char *path, char *text, size_t size);

bool
__wrap_proc_read_text(const char *path, char *text, size_t size)
{
	for (const char *const *file = files; *file != NULL; file += 2)
		if (strcmp(file[0], path) == 0)
			return snprintf(text, size, "%s", file[1]) > 0;
	return false;
}

static void
the_lowest_quota_counts(void **state)
{
	(void) state;
	FILES(SELF, "0::/\n", "/sys/fs/cgroup/cpu.max", "max 100000\n");
	assert_int_equal(cgroup_cpus(), UINT64_MAX);
	FILES(SELF, "0::/a/b\n", "/sys/fs/cgroup/a/cpu.max", "250000 100000\n", "/sys/fs/cgroup/a/b/cpu.max",
		  "800000 100000\n");
	assert_int_equal(cgroup_cpus(), 3);
	FILES(SELF, "5:memory:/x\n4:cpu,cpuacct:/a\n", "/sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n",
		  "/sys/fs/cgroup/cpu/a/cpu.cfs_quota_us", "200000\n", "/sys/fs/cgroup/cpu/a/cpu.cfs_period_us",
		  "50000\n");
	assert_int_equal(cgroup_cpus(), 4);
	FILES("/sys/fs/cgroup/cpu.max", "50000 100000\n");
	assert_int_equal(proc_cpu_count(), 1);
	files = NULL;
}

int
main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(the_lowest_quota_counts) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
