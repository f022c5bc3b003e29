/*
 * fs_temporary.h - memory whose pages belong to a temporary file.
 *
 * The system can write such pages out and drop them when memory is short, even without swap space. So they never make
 * it end a process of a container.
 */
#ifndef PORT_FS_TEMPORARY_H
#define PORT_FS_TEMPORARY_H

#include <stddef.h>

#include "common/status.h"

/*
 * Maps `bytes` of zeros that are backed by a temporary file. The file has the name `path` only during this call, and
 * its blocks are allocated in advance. Returns NO_SPACE if the disk is full, or IO_ERROR, also on a file system that
 * allocates none in advance. If the disk later fails to read a page, the process gets SIGBUS.
 */
KV_CHECK Status fs_map_temporary(const char *path, size_t bytes, void **out);
/* Tells the kernel that this whole mapping is used at random, so that a page fault reads only its own page. */
void fs_expect_random_access(void *memory, size_t bytes);
/* Tells the kernel that all of this mapping is about to be read. */
void fs_expect_whole_read(void *memory, size_t bytes);
/* Unmaps memory of fs_map_temporary(), which frees its file. */
void fs_unmap_temporary(void *memory, size_t bytes);

#endif
