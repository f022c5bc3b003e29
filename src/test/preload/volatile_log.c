/*
 * volatile_log.c - a library for LD_PRELOAD that remembers what a power cut would leave of the log's files.
 *
 * KVD_TEST_VOLATILE_LOG names a folder. Each sync of a log file first copies it there, under the number of its inode,
 * and adds a byte to the file `syncs`. While the folder has a file `stall`, such a sync waits, and creates `stalled`.
 * While it has a file `fail`, the sync fails.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define STALL_LOOK_US 2000

static const char *
path_of(char path[PATH_MAX], const char *name)
{
	(void) snprintf(path, PATH_MAX, "%s/%s", getenv("KVD_TEST_VOLATILE_LOG"), name);
	return path;
}

static bool
exists(const char *name)
{
	char path[PATH_MAX];

	return access(path_of(path, name), F_OK) == 0;
}

static void
add_byte(const char *name)
{
	char path[PATH_MAX];
	int fd = open(path_of(path, name), O_WRONLY | O_CREAT | O_APPEND, 0600);

	if (fd < 0 || write(fd, "x", 1) != 1 || close(fd) != 0)
		abort();
}

/* A process that is killed meanwhile leaves the copy of the sync before. */
static void
keep_copy(const char *file)
{
	static char bytes[65536];
	char name[32], unfinished[PATH_MAX], finished[PATH_MAX];
	int from = open(file, O_RDONLY), to;
	struct stat about;

	(void) snprintf(name, sizeof name, "unfinished.%ld", (long) getpid());
	to = open(path_of(unfinished, name), O_WRONLY | O_CREAT | O_TRUNC, 0600);
	if (from < 0 || to < 0 || fstat(from, &about) != 0)
		abort();
	for (ssize_t n; (n = read(from, bytes, sizeof bytes)) != 0;)
		if (n < 0 || write(to, bytes, (size_t) n) != n)
			abort();
	(void) snprintf(name, sizeof name, "%llu", (unsigned long long) about.st_ino);
	if (close(from) != 0 || close(to) != 0 || rename(unfinished, path_of(finished, name)) != 0)
		abort();
}

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the C library uses reserved names */
int
fdatasync(int fd)
{
	char link[32], target[PATH_MAX] = "";
	int (*real)(int);

	*(void **) &real = dlsym(RTLD_NEXT, "fdatasync");
	(void) snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	if (readlink(link, target, sizeof target - 1) < 0 || strstr(target, ".kvw") == NULL)
		return real(fd);
	if (exists("stall"))
		add_byte("stalled");
	while (exists("stall"))
		(void) usleep(STALL_LOOK_US);
	if (exists("fail")) {
		errno = EIO;
		return -1;
	}
	keep_copy(link);
	add_byte("syncs");
	return real(fd);
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
