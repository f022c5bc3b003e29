/*
 * full_disk.c - a library for LD_PRELOAD that fills the disk to its last byte while a file exists.
 *
 * KVD_TEST_FULL_DISK names that file. No space is free then, and no write can make a file longer.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/uio.h>
#include <unistd.h>

static bool
is_full(void)
{
	const char *flag = getenv("KVD_TEST_FULL_DISK");

	return flag != NULL && access(flag, F_OK) == 0;
}

static bool
is_refused(int fd, off_t end)
{
	struct stat st;

	if (!is_full() || fstat(fd, &st) != 0 || end <= st.st_size)
		return false;
	errno = ENOSPC;
	return true;
}

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the C library uses reserved names */
int
statvfs(const char *path, struct statvfs *out)
{
	int (*real)(const char *, struct statvfs *);
	int rc;

	*(void **) &real = dlsym(RTLD_NEXT, "statvfs");
	rc = real(path, out);
	if (rc == 0 && is_full())
		out->f_bavail = out->f_bfree = 0;
	return rc;
}

ssize_t
pwrite(int fd, const void *bytes, size_t len, off_t at)
{
	static ssize_t (*real)(int, const void *, size_t, off_t);

	if (real == NULL)
		*(void **) &real = dlsym(RTLD_NEXT, "pwrite");
	return is_refused(fd, at + (off_t) len) ? -1 : real(fd, bytes, len, at);
}

ssize_t
pwritev(int fd, const struct iovec *parts, int n, off_t at)
{
	static ssize_t (*real)(int, const struct iovec *, int, off_t);
	off_t end = at;

	if (real == NULL)
		*(void **) &real = dlsym(RTLD_NEXT, "pwritev");
	for (int i = 0; i < n; i++)
		end += (off_t) parts[i].iov_len;
	return is_refused(fd, end) ? -1 : real(fd, parts, n, at);
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
