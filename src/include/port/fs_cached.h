/*
 * fs_cached.h - reads that succeed only if the kernel has the data in memory.
 *
 * A process that serves many clients stalls all of them when it waits for the disk, and O_NONBLOCK does nothing for
 * files. With these calls it learns beforehand that a read would wait, and can have the kernel fetch the data.
 */
#ifndef PORT_FS_CACHED_H
#define PORT_FS_CACHED_H

#include <stddef.h>
#include <stdint.h>

typedef enum FsCached {
	/* The data was in the page cache, and was read as by fs_pread(). */
	FS_CACHED,
	/* The read would have to wait for the disk. */
	FS_NOT_CACHED,
	/* The system cannot tell whether the data is cached, or the read has failed. Use fs_pread() instead. */
	FS_CACHE_UNKNOWN
} FsCached;

FsCached fs_pread_cached(int fd, void *buf, size_t len, uint64_t offset, size_t *got);
/* A hint: the kernel starts to read these bytes into its memory. The call does not wait for them. */
void fs_will_need(int fd, uint64_t offset, size_t len);

#endif
