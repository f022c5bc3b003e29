/*
 * fs_allocate.c - allocates a file's blocks without writing them (port/fs_allocate.h). Any process runs it.
 */
#include "port/fs_allocate.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>

#include "port/fs.h"

/* The unit of st_blocks. */
#define STAT_BLOCK_BYTES 512

int
fs_allocate_open(int fd, uint64_t bytes, uint64_t *taken)
{
	struct stat file;
	int error;

	*taken = 0;
	do
		error = posix_fallocate(fd, 0, (off_t) bytes);
	while (error == EINTR);
	if (error != 0)
		return error == EINVAL || error == EOPNOTSUPP ? 0 : error;
	/* ZFS reports success, and takes no block. */
	if (fstat(fd, &file) != 0)
		return errno;
	*taken = (uint64_t) file.st_blocks * STAT_BLOCK_BYTES;
	if (*taken > bytes)
		*taken = bytes;
	return 0;
}

Status
fs_allocate(const char *path, uint64_t bytes, uint64_t *taken)
{
	int fd, rc = 0;

	*taken = 0;
	KV_TRY(fs_open(path, FS_CREATE, &fd));
	/* The descriptors of a simulated disk mean nothing to the kernel. */
	if (fs == &fs_posix && bytes > 0)
		rc = fs_allocate_open(fd, bytes, taken);
	KV_TRY(fs_close(fd));
	if (rc == 0)
		return ST_OK;
	return status_fail(rc == ENOSPC || rc == EDQUOT ? ST_NO_SPACE : ST_IO_ERROR,
					   "cannot allocate %llu bytes for \"%s\": %s", (unsigned long long) bytes, path,
					   strerror(rc));
}
