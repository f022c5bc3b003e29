/*
 * store.c - chooses the store that a path names, and reads files through it.
 *
 * Backups are kept in a *store*: a local folder, or remote storage that is named "rclone:REMOTE:PATH" (backup/store.h).
 * Readers need not know which, because a file is first fetched to a local path. A local folder may have a colon in its
 * name, too, so one that exists takes precedence.
 */
#include "backup/store.h"

#include <stdio.h>

#include "backup_internal.h"

Status
store_ignore_name(void *arg, const char *name)
{
	(void) arg;
	(void) name;
	return ST_OK;
}

bool
store_looks_remote(const char *path)
{
	char first[FS_PATH_MAX], why[STATUS_DETAIL_MAX];
	size_t len = strcspn(path, "/");
	Status st;

	if (memchr(path, ':', len) == NULL)
		return false;
	snprintf(first, sizeof first, "%.*s", (int) len, path);
	snprintf(why, sizeof why, "%s", status_detail());
	st = fs_list(first, store_ignore_name, NULL);
	/* Restore the error text, because a caller may be about to report an earlier failure. */
	(void) status_fail(st, "%s", why);
	return st != ST_OK;
}

const Store *
store_of(const char *path)
{
	bool prefixed = strncmp(path, STORE_REMOTE_PREFIX, sizeof STORE_REMOTE_PREFIX - 1) == 0;

	return prefixed && store_looks_remote(path) ? &store_remote : &store_folder;
}

Status
store_list(const char *folder, FsListFn fn, void *arg)
{
	return store_of(folder)->list(folder, fn, arg);
}

Status
store_open(const char *path, int *fd)
{
	char local[FS_PATH_MAX];

	KV_TRY(store_of(path)->fetch(path, local));
	return fs_open(local, FS_READ, fd);
}

Status
store_read_file(const char *path, size_t max, char **out, size_t *len)
{
	char local[FS_PATH_MAX];
	Status st;

	KV_TRY(store_of(path)->fetch(path, local));
	st = fs_read_file(local, max, out, len);
	return st == ST_OK || strcmp(local, path) == 0 ? st : status_prefix(st, "\"%s\"", path);
}

const char *
store_split(const char *path, char *folder)
{
	const char *slash = strrchr(path, '/');

	snprintf(folder, FS_PATH_MAX, "%.*s", slash != NULL ? (int) (slash - path) : 0, path);
	return slash != NULL ? slash + 1 : path;
}
