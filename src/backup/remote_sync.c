/*
 * remote_sync.c - syncs what rclone has written to a disk of this machine, because rclone does not.
 *
 * A *remote* of rclone may be a local folder, and a backup that was reported as done has to survive a power cut. So
 * each written file (*object*) is synced, with the folders above it. Where rclone hides the path, as with crypt, whole
 * disks are synced instead.
 */
#include <stdio.h>

#include "port/program.h"
#include "remote_internal.h"

static Status
unless_removed(Status st)
{
	return st == ST_NOT_FOUND ? ST_OK : st;
}

static Status
sync_file(const char *path)
{
	Status st, closed;
	int fd;

	KV_TRY(fs_open(path, FS_READ, &fd));
	st = fs_sync(fd);
	closed = fs_close(fd);
	return st != ST_OK ? st : closed;
}

/* Syncs each writable folder above the file, because rclone may have created it. It overwrites `path`. */
static Status
sync_folders(char *path)
{
	for (char *end; (end = strrchr(path, '/')) != NULL && end != path;) {
		*end = '\0';
		if (fs_may_use(path, true) == ST_OK)
			KV_TRY(unless_removed(fs_sync_dir(path)));
	}
	return ST_OK;
}

/* Writes the object's path on this machine to `path`. Returns false if that is not known. */
static bool
local_path(const RemoteFeatures *f, const char *object, char path[FS_PATH_MAX])
{
	const char *base = listing_base();

	return f->local_path[0] != '\0' && remote_is_within(object, base) &&
		   (size_t) snprintf(path, FS_PATH_MAX, "%s%s", f->local_path, object + strlen(base)) < FS_PATH_MAX;
}

Status
remote_sync(Slice objects)
{
	char path[FS_PATH_MAX], folder[FS_PATH_MAX], synced[FS_PATH_MAX] = "";
	RemoteFeatures f;

	if (objects.len == 0)
		return ST_OK;
	(void) store_split((const char *) objects.data, folder);
	KV_TRY(listing_cover(folder));
	KV_TRY(remote_features(listing_base(), &f));
	for (size_t at = 0; f.is_local && at < objects.len; at += strlen((const char *) objects.data + at) + 1) {
		if (!local_path(&f, (const char *) objects.data + at, path))
			return remote_sync_disks(listing_base());
		KV_TRY(unless_removed(sync_file(path)));
		(void) store_split(path, folder);
		if (strcmp(folder, synced) != 0)
			KV_TRY(sync_folders(path));
		memcpy(synced, folder, sizeof synced);
	}
	return ST_OK;
}

Status
remote_sync_disks(const char *folder)
{
	RemoteFeatures f;

	KV_TRY(remote_features(folder, &f));
	if (f.is_local)
		program_sync_disks();
	return ST_OK;
}
