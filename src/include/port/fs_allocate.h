/*
 * fs_allocate.h - a file that only takes up disk space, so that no other program can.
 */
#ifndef PORT_FS_ALLOCATE_H
#define PORT_FS_ALLOCATE_H

#include <stdint.h>

#include "common/status.h"

/*
 * Creates the file, with blocks for `bytes`. After a failure, such as NO_SPACE, the file may exist with a part of them.
 * *taken is how many of the bytes the file really occupies. That is hardly any on a file system that cannot allocate
 * blocks in advance, which is no failure.
 */
KV_CHECK Status fs_allocate(const char *path, uint64_t bytes, uint64_t *taken);
/* Does the same for an empty file that the kernel has open. Returns 0 or an errno value. */
KV_CHECK int fs_allocate_open(int fd, uint64_t bytes, uint64_t *taken);

#endif
