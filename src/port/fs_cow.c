/*
 * fs_cow.c - turns off copy-on-write for the files of a directory.
 *
 * The files of the write-ahead log are filled in advance, so that writing to them cannot run out of space. With
 * copy-on-write, each write would need new space all the same.
 *
 * On btrfs, a file with the attribute C (NOCOW) is written in place, and new files inherit it from their directory
 * (btrfs(5), FILE ATTRIBUTES). So the code that creates the directory sets it. File systems without the attribute
 * refuse it, which is ignored. No locks.
 */
#define _GNU_SOURCE
#include "port/fs.h"

#ifdef __linux__
#include <fcntl.h>
#include <sys/ioctl.h>
#include <unistd.h>

/* These are part of the kernel's ABI (ioctl_iflags(2)). Not every C library comes with the kernel's headers. */
#define FS_IOC_GETFLAGS _IOR('f', 1, long)
#define FS_IOC_SETFLAGS _IOW('f', 2, long)
#define FS_NOCOW_FL 0x00800000
#endif

void
fs_change_in_place(const char *dir)
{
#ifdef __linux__
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), flags = 0;

	if (fd < 0)
		return;
	if (ioctl(fd, FS_IOC_GETFLAGS, &flags) == 0 && (flags & FS_NOCOW_FL) == 0) {
		flags |= FS_NOCOW_FL;
		/* A failure is ignored, because most file systems have no copy-on-write to switch off. */
		(void) ioctl(fd, FS_IOC_SETFLAGS, &flags);
	}
	close(fd);
#else
	(void) dir;
#endif
}
