/*
 * fs_usage.c - measures how much of a file system a directory takes (port/fs_usage.h).
 */
#include "port/fs_usage.h"

#include <stdio.h>
#include <sys/stat.h>

#include "port/fs.h"

/* The unit of st_blocks. */
#define BLOCK_BYTES 512

typedef struct Walk {
	const char *dir;
	dev_t device;
	uint64_t bytes;
} Walk;

/* An FsListFn. It follows no symbolic link, and FS_PATH_MAX bounds the depth. */
static Status
add_name(void *arg, const char *name)
{
	Walk *w = arg;
	char path[FS_PATH_MAX];
	Walk below = { .dir = path, .device = w->device };
	struct stat about;

	if ((size_t) snprintf(path, sizeof path, "%s/%s", w->dir, name) >= sizeof path ||
		lstat(path, &about) != 0 || about.st_dev != w->device)
		return ST_OK;
	if (!S_ISDIR(about.st_mode))
		w->bytes += (uint64_t) about.st_blocks * BLOCK_BYTES / (about.st_nlink > 1 ? about.st_nlink : 1);
	else if (fs_list(path, add_name, &below) == ST_OK)
		w->bytes += below.bytes;
	return ST_OK;
}

uint64_t
fs_usage(const char *path)
{
	struct stat here;
	Walk w = { .dir = path };

	if (stat(".", &here) != 0)
		return 0;
	w.device = here.st_dev;
	return fs_list(path, add_name, &w) == ST_OK ? w.bytes : 0;
}
