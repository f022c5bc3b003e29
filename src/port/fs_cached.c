/*
 * fs_cached.c - reads from the page cache alone, where the system has RWF_NOWAIT (port/fs_cached.h).
 *
 * A process that serves many clients stalls all of them when it waits for the disk. This read fails instead of
 * waiting, so the caller can decide what to do. Other systems, and the simulated file systems of tests, answer that
 * they cannot tell.
 */
#define _GNU_SOURCE
#include "port/fs_cached.h"

#include <errno.h>
#include <sys/uio.h>
#include <fcntl.h>

#include "port/fs.h"

void
fs_will_need(int fd, uint64_t offset, size_t len)
{
#ifdef POSIX_FADV_WILLNEED
	if (fs == &fs_posix)
		(void) posix_fadvise(fd, (off_t) offset, (off_t) len, POSIX_FADV_WILLNEED);
#else
	(void) fd, (void) offset, (void) len;
#endif
}

#ifdef RWF_NOWAIT

FsCached
fs_pread_cached(int fd, void *buf, size_t len, uint64_t offset, size_t *got)
{
	struct iovec part = { buf, len };
	uint64_t size;
	ssize_t n;

	if (fs != &fs_posix)
		return FS_CACHE_UNKNOWN;
	n = preadv2(fd, &part, 1, (off_t) offset, RWF_NOWAIT);
	if (n < 0)
		return errno == EAGAIN ? FS_NOT_CACHED : FS_CACHE_UNKNOWN;
	*got = (size_t) n;
	/* A short read ends either with the file or at the first page that is missing. */
	return *got == len || (fs_size(fd, &size) == ST_OK && offset + *got >= size) ? FS_CACHED : FS_NOT_CACHED;
}

#else

FsCached
fs_pread_cached(int fd, void *buf, size_t len, uint64_t offset, size_t *got)
{
	(void) fd;
	(void) buf;
	(void) len;
	(void) offset;
	*got = 0;
	return FS_CACHE_UNKNOWN;
}

#endif
