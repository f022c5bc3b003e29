/*
 * fs_allocate.c - allocates a file's blocks without writing them (port/fs_allocate.h). Any process runs it.
 */
#include "port/fs_allocate.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>

#include "port/fs.h"

Status
fs_allocate(const char *path, uint64_t bytes)
{
	int fd, rc = 0;

	KV_TRY(fs_open(path, FS_CREATE, &fd));
	/* The descriptors of a simulated disk mean nothing to the kernel. */
	if (fs == &fs_posix && bytes > 0)
		do
			rc = posix_fallocate(fd, 0, (off_t) bytes);
		while (rc == EINTR);
	KV_TRY(fs_close(fd));
	if (rc == 0 || rc == EINVAL || rc == EOPNOTSUPP)
		return ST_OK;
	return status_fail(rc == ENOSPC || rc == EDQUOT ? ST_NO_SPACE : ST_IO_ERROR,
					   "cannot allocate %llu bytes for \"%s\": %s", (unsigned long long) bytes, path,
					   strerror(rc));
}
