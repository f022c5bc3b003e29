/*
 * no_reservation.c - a library for LD_PRELOAD that imitates a file system which takes no space in advance, as ZFS does.
 *
 * posix_fallocate() only sets the size of a file that has or had a name "kvd.*", or fails with EOPNOTSUPP if
 * KVD_TEST_FALLOCATE_FAILS is set. Zeros that pwritev() appends to a file become a hole, as if they were compressed.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

static int
is_in_data_directory(int fd)
{
	char link[32], path[4096] = "";

	(void) snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
	return readlink(link, path, sizeof path - 1) > 0 &&
		   strncmp(path, "/dev/shm/", strlen("/dev/shm/")) != 0 && strstr(path, "/kvd.") != NULL;
}

/* Returns the bytes of the parts if all of them are zero, and else 0. */
static off_t
count_zeros(const struct iovec *parts, int n)
{
	off_t bytes = 0;

	for (int i = 0; i < n; i++) {
		const char *part = parts[i].iov_base;

		if (parts[i].iov_len > 0 && (part[0] != 0 || memcmp(part, part + 1, parts[i].iov_len - 1) != 0))
			return 0;
		bytes += (off_t) parts[i].iov_len;
	}
	return bytes;
}

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): the C library uses reserved names */
int
posix_fallocate(int fd, off_t at, off_t bytes)
{
	int (*real)(int, off_t, off_t);

	if (is_in_data_directory(fd)) {
		if (getenv("KVD_TEST_FALLOCATE_FAILS") != NULL)
			return EOPNOTSUPP;
		return ftruncate(fd, at + bytes) == 0 ? 0 : errno;
	}
	*(void **) &real = dlsym(RTLD_NEXT, "posix_fallocate");
	return real(fd, at, bytes);
}

ssize_t
pwritev(int fd, const struct iovec *parts, int n, off_t at)
{
	ssize_t (*real)(int, const struct iovec *, int, off_t);
	off_t zeros = count_zeros(parts, n);
	struct stat file;

	if (zeros > 0 && fstat(fd, &file) == 0 && file.st_size <= at)
		return ftruncate(fd, at + zeros) == 0 ? zeros : -1;
	*(void **) &real = dlsym(RTLD_NEXT, "pwritev");
	return real(fd, parts, n, at);
}
/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
