/*
 * poor_mount.c - a library for LD_PRELOAD that gives every file system the limits of network mounts.
 *
 * It tells no sizes, has no FIFOs, and cannot sync a directory.
 * Like SMB, it does not rename a directory with an open file below it.
 * A mount of an object store uploads a file only when it is closed, so STATE may not be replaced while a .kvl is open.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#define DESCRIPTORS 256

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the C library uses reserved names */
int
statvfs(const char *path, struct statvfs *out)
{
	(void) path;
	memset(out, 0, sizeof *out);
	return 0;
}

int
statvfs64(const char *path, struct statvfs64 *out)
{
	(void) path;
	memset(out, 0, sizeof *out);
	return 0;
}

int
fsync(int fd)
{
	struct stat st;

	if (fstat(fd, &st) == 0 && S_ISDIR(st.st_mode)) {
		errno = EINVAL;
		return -1;
	}
	return fdatasync(fd);
}

int
mkfifo(const char *path, mode_t mode)
{
	(void) path;
	(void) mode;
	errno = EPERM;
	return -1;
}

static bool
has_open(const char *part)
{
	for (int fd = 0; fd < DESCRIPTORS; fd++) {
		char link[64], path[PATH_MAX] = "";

		snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
		if (readlink(link, path, sizeof path - 1) > 0 && strstr(path, part) != NULL)
			return true;
	}
	return false;
}

int
rename(const char *from, const char *to)
{
	char whole[PATH_MAX];
	int (*real_rename)(const char *, const char *);

	if ((realpath(from, whole) != NULL && has_open(whole)) ||
		(strstr(to, "/STATE") != NULL && has_open(".kvl"))) {
		errno = EACCES;
		return -1;
	}
	*(void **) &real_rename = dlsym(RTLD_NEXT, "rename");
	return real_rename(from, to);
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
