/*
 * core.c - turns core dumps on or off, and maps memory that they leave out.
 *
 * A core dump would put users' data and passwords on disk. So cores are off unless the operator asks for them, and
 * secrets get pages that are left out even then (port/core.h).
 *
 * Any process. Setting RLIMIT_CORE to 0 is usually enough. But Linux ignores that limit if it pipes cores to a program
 * (core(5)), so coredump_filter is also set to leave out the process's memory.
 */
#define _GNU_SOURCE
#include "port/core.h"

#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "common/environment.h"

#define FILTER_FILE "/proc/self/coredump_filter"
/*
 * The values for coredump_filter. FILTER_ALL selects private and shared memory, also in large pages, and ELF headers.
 */
#define FILTER_ALL "0x73\n"
#define FILTER_NONE "0\n"

static bool kept = true; /* Core dumps are allowed, as they are before core_allow() is called. */

void
core_allow(bool allowed)
{
	const char *filter = allowed ? FILTER_ALL : FILTER_NONE;
	int fd = open(FILTER_FILE, O_WRONLY | O_CLOEXEC);
	struct rlimit r;

	kept = allowed;
	if (getrlimit(RLIMIT_CORE, &r) == 0) {
		r.rlim_cur = allowed ? r.rlim_max : 0;
		/* This cannot fail, because a value up to the hard limit is always allowed. */
		(void) setrlimit(RLIMIT_CORE, &r);
	}
	if (fd < 0)
		/* This system has no coredump_filter. */
		return;
	(void) !write(fd, filter, strlen(filter));
	(void) close(fd);
}

void
core_allow_if_asked(void)
{
	static const char *const yes[] = { "on", "true", "yes", "1" };
	const char *said = environment_value("KVD_CORE_DUMPS");
	bool asked = false;

	for (size_t i = 0; said != NULL && i < sizeof yes / sizeof yes[0]; i++)
		asked = asked || strcmp(said, yes[i]) == 0;
	core_allow(asked);
}

bool
core_allowed(void)
{
	return kept;
}

void *
core_map_hidden(size_t bytes)
{
	void *p = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	if (p == MAP_FAILED)
		return NULL;
#ifdef MADV_DONTDUMP
	/* Only a kernel that does not know this advice refuses it. */
	(void) madvise(p, bytes, MADV_DONTDUMP);
#endif
	return p;
}

void
core_unmap_hidden(void *p, size_t bytes)
{
	(void) munmap(p, bytes);
}
