/*
 * fs_temporary.c - maps a file that has no name (port/fs_temporary.h). Any process runs it.
 */
#include "port/fs_temporary.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "port/fs_allocate.h"

/*
 * Allocates the file's blocks, and maps it. Returns 0 or an errno value. Without blocks, a write to the memory would
 * get SIGBUS when the disk is full.
 */
static int
allocate_and_map(int fd, size_t bytes, void **out)
{
	uint64_t taken;
	int error = fs_allocate_open(fd, bytes, &taken);

	if (error != 0)
		return error;
	if (taken < bytes)
		return EOPNOTSUPP;
	*out = mmap(NULL, bytes, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	return *out == MAP_FAILED ? errno : 0;
}

Status
fs_map_temporary(const char *path, size_t bytes, void **out)
{
	int fd, error;

	/*
	 * A kill may have left a file of this name. It is never used again, because in the working directory of a gateway
	 * it may be somebody else's, who could then read and change this memory.
	 */
	(void) unlink(path);
	fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	error = fd < 0 || unlink(path) != 0 ? errno : allocate_and_map(fd, bytes, out);
	if (fd >= 0)
		/* The result is ignored, because nothing was written through the descriptor. */
		(void) close(fd);
	if (error == 0)
		return ST_OK;
	return status_fail(error == ENOSPC || error == EDQUOT || error == EFBIG ? ST_NO_SPACE : ST_IO_ERROR,
					   "cannot make the temporary file \"%s\" of %zu bytes: %s", path, bytes,
					   error == EOPNOTSUPP ? "this file system cannot reserve space" : strerror(error));
}

void
fs_expect_random_access(void *memory, size_t bytes)
{
	/* This is only a hint, so it may fail. */
	(void) posix_madvise(memory, bytes, POSIX_MADV_RANDOM);
}

void
fs_expect_whole_read(void *memory, size_t bytes)
{
	/* This is only a hint, so it may fail. */
	(void) posix_madvise(memory, bytes, POSIX_MADV_WILLNEED);
}

void
fs_unmap_temporary(void *memory, size_t bytes)
{
	/* munmap() fails only for a range that is not a mapping. */
	(void) munmap(memory, bytes);
}
