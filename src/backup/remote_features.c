/*
 * remote_features.c - asks rclone what kind of store a remote is.
 *
 * A *remote* is storage for backups that the program rclone reaches, and safe writing depends on its kind. Where a
 * failed upload destroys the old file, new content is first *staged* under another name (remote_replace.c). A local
 * disk needs a sync (remote_sync.c). Both are inferred from "rclone backend features", whose last answer is kept.
 */
#include <stdio.h>

#include "remote_internal.h"

#include "common/kv_assert.h"

static char asked[FS_PATH_MAX]; /* The folder whose features are in `known`. */
static RemoteFeatures known;

static bool
has_feature(const Buf *features, const char *name)
{
	char text[64];

	snprintf(text, sizeof text, "\"%s\": true", name);
	return strstr((const char *) features->data, text) != NULL;
}

/*
 * Sets known.is_local and known.local_path. A wrapper such as crypt hides its path, but shows the features of its
 * store. Among the stores without buckets and public links, only a local disk keeps user metadata.
 */
static void
find_local_path(const Buf *features)
{
	static const char mark[] = "\"Root\": \"";
	const char *root = strstr((const char *) features->data, mark);
	bool is_plain = has_feature(features, "IsLocal") && !has_feature(features, "UnWrap");
	size_t len;

	known.is_local = is_plain || (has_feature(features, "UserMetadata") && !known.has_buckets &&
								  !has_feature(features, "PublicLink"));
	root = is_plain && root != NULL ? root + strlen(mark) : "";
	len = strcspn(root, "\"\\");
	if (root[0] != '/' || root[len] != '"' || len >= sizeof known.local_path)
		len = 0;
	snprintf(known.local_path, sizeof known.local_path, "%.*s", (int) len, root);
}

/*
 * Asks rclone for the features of `folder`, unless they are in `known`. Three kinds of stores need no staged uploads:
 * buckets, which cannot rename; those with PartialUploads, where rclone stages by itself; and services with public
 * links, which replace a file as a whole and would keep each deleted one in their trash.
 */
static Status
ask_about(const char *folder)
{
	Buf features = { 0 };
	Rclone r;
	Status st;

	if (strcmp(folder, asked) == 0)
		return ST_OK;
	KV_TRY(rclone_start(&r, "write to", folder, WORDS("backend", "features", "--", folder), NO_INPUT));
	st = rclone_wait(&r, &features);
	if (st == ST_OK)
		st = buf_append(&features, "", 1);
	if (st == ST_OK) {
		known.has_buckets = has_feature(&features, "BucketBased");
		known.writes_in_place = has_feature(&features, "Move") && !has_feature(&features, "PartialUploads") &&
								!has_feature(&features, "PublicLink");
		find_local_path(&features);
		snprintf(asked, sizeof asked, "%s", folder);
	}
	buf_free(&features);
	return st;
}

Status
remote_features(const char *folder, RemoteFeatures *out)
{
	KV_TRY(ask_about(folder));
	*out = known;
	return ST_OK;
}

Status
remote_lacks_bucket(const char *folder, bool *lacks)
{
	const char *path = remote_path_part(folder);
	char bucket[FS_PATH_MAX];
	Rclone r;

	KV_DEBUG_ASSERT(listing_base()[0] != '\0' && remote_is_within(folder, listing_base()));
	*lacks = false;
	if (rclone_has_bucket())
		return ST_OK;
	KV_TRY(ask_about(folder));
	if (!known.has_buckets)
		return ST_OK;
	path += strspn(path, "/");
	snprintf(bucket, sizeof bucket, "%.*s", (int) (path + strcspn(path, "/") - folder), folder);
	KV_TRY(rclone_start(&r, "list", bucket, WORDS("lsf", "--dirs-only", "--", bucket), NO_INPUT));
	r.may_lack = true;
	*lacks = rclone_wait(&r, NULL) == ST_OK && !rclone_has_bucket();
	/* Forget a failure, because a key may be allowed to list only its own folder. */
	store_resume();
	return ST_OK;
}
