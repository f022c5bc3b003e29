/*
 * fs_usage.h - measures how much of a file system a directory takes.
 */
#ifndef PORT_FS_USAGE_H
#define PORT_FS_USAGE_H

#include <stdint.h>

/*
 * Returns the bytes that `path` and all below it take on the file system of the working directory. Each name of a file
 * with hard links counts for its share. What cannot be read, or is deleted meanwhile, counts as nothing.
 */
uint64_t fs_usage(const char *path);

#endif
