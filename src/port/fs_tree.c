/*
 * fs_tree.c - tells files from directories, and removes a directory with everything below it.
 *
 * Temporary folders, such as an unpacked backup, have to be removed, and POSIX has no call for that. A directory's
 * names are collected first, so it does not change while it is listed. What is gone already counts as removed.
 *
 * For programs that are no server. Symbolic links are removed, never followed.
 */
#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "common/bytes.h"
#include "port/fs.h"

bool
fs_is_file(const char *path)
{
	struct stat about;

	return stat(path, &about) == 0 && !S_ISDIR(about.st_mode);
}

uint64_t
fs_bytes_beyond(const char *path, const char *original)
{
	struct stat a, b;

	if (stat(path, &a) != 0 || (stat(original, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino))
		return 0;
	return (uint64_t) a.st_size;
}

static Status
collect_name(void *names, const char *name)
{
	return buf_append(names, name, strlen(name) + 1);
}

Status
fs_remove_tree(const char *path) /* NOLINT(misc-no-recursion): FS_PATH_MAX bounds the depth */
{
	Buf names = { 0 };
	struct stat about;
	Status st;

	if (lstat(path, &about) != 0)
		return errno == ENOENT ? ST_OK : status_fail_errno(ST_IO_ERROR, "cannot remove \"%s\"", path);
	if (!S_ISDIR(about.st_mode)) {
		st = fs_unlink(path);
		return st == ST_NOT_FOUND ? ST_OK : st;
	}
	st = fs_list(path, collect_name, &names);
	for (size_t at = 0; st == ST_OK && at < names.len;) {
		const char *name = (const char *) names.data + at;
		char below[FS_PATH_MAX];

		if ((size_t) snprintf(below, sizeof below, "%s/%s", path, name) < sizeof below)
			st = fs_remove_tree(below);
		else
			st = status_fail(ST_OUT_OF_RANGE, "cannot remove \"%s\": a path in it is too long", path);
		at += strlen(name) + 1;
	}
	buf_free(&names);
	if (st == ST_OK)
		st = fs_rmdir(path);
	return st == ST_NOT_FOUND ? ST_OK : st;
}
