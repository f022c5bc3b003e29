/*
 * fs_allocate.h - a file that only takes up disk space, so that no other program can.
 */
#ifndef PORT_FS_ALLOCATE_H
#define PORT_FS_ALLOCATE_H

#include <stdint.h>

#include "common/status.h"

/*
 * Creates the file, with blocks for `bytes`. After a failure, such as NO_SPACE, the file may exist with a part of them.
 * It stays empty on a file system that cannot allocate blocks in advance.
 */
KV_CHECK Status fs_allocate(const char *path, uint64_t bytes);

#endif
