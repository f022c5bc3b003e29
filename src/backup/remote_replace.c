/*
 * remote_replace.c - replaces an object so that a failure leaves the old content or the new one.
 *
 * An *object* is a file of a backup in remote storage, which the program rclone writes. Most stores replace one
 * atomically. But WebDAV, for example, overwrites it in place, and rclone deletes it after a failure. There the new
 * content is uploaded under a second name (*staged*), and then renamed.
 *
 * rclone deletes the old object just before that rename. So if only the staged object exists, it is complete, and
 * readers use it. If both exist, the staged one may be incomplete, and is ignored.
 */
#include <stdio.h>

#include "remote_internal.h"

/* These options make rclone always copy, because an object of the same size and time may have another content. */
#define IN_ANY_CASE "--ignore-times", "--ignore-existing=false", "--"

static Status
upload(const char *local, const char *object)
{
	KV_TRY(rclone_run("write", object, WORDS("copyto", IN_ANY_CASE, local, object), NO_INPUT));
	return remote_sync(slice_of(object, strlen(object) + 1));
}

static Status
promote(const char *staged, const char *object)
{
	KV_TRY(rclone_run("write", object, WORDS("moveto", IN_ANY_CASE, staged, object), NO_INPUT));
	return remote_sync(slice_of(object, strlen(object) + 1));
}

static Status
write_object(const char *local, const char *object, const char *staged)
{
	char folder[FS_PATH_MAX];
	RemoteFeatures features;
	uint64_t bytes;

	(void) store_split(object, folder);
	KV_TRY(listing_cover(folder));
	if (!listing_find(object, &bytes))
		return upload(local, object);
	/* The staged object is the only copy, and must not be overwritten. */
	if (listing_is_staged(object))
		KV_TRY(promote(staged, object));
	KV_TRY(remote_features(listing_base(), &features));
	if (!features.writes_in_place)
		return upload(local, object);
	KV_TRY(upload(local, staged));
	KV_TRY(promote(staged, object));
	listing_drop(staged);
	return ST_OK;
}

Status
remote_replace(const char *local, const char *object)
{
	char staged[REMOTE_STAGED_MAX];
	uint64_t bytes;
	Status st;

	KV_TRY(store_folder.size(local, &bytes));
	st = write_object(local, object, remote_staged_name(object, staged));
	if (st != ST_OK)
		/* Drop the listing, because it is unknown which of the two objects exist now. */
		listing_end();
	return st == ST_OK ? listing_add_written(object, bytes) : st;
}
