/*
 * store_remote.c - backups in a remote of rclone.
 *
 * This is the Store (backup/store.h) for storage such as S3, a *remote*, which is reached by running the program
 * rclone. A remote may lack rename, append and empty folders. So a backup cannot be completed by renaming its folder.
 * Instead it counts once its manifest, the file BACKUP, is there, which is written last and removed first. Likewise,
 * the newest file of archived log is uploaded again as a whole when it has grown.
 */
#include <stdio.h>

#include "common/crc32c.h"
#include "remote_internal.h"

#define FETCH_TRIES 3

/* ---- names */

static void
forget(bool own)
{
	upload_end(own);
	download_end(own);
	listing_end();
	rclone_watch_end(own);
}

/*
 * Converts a path "rclone:REMOTE:PATH" into rclone's name for it. Every call of this store begins here, so this also
 * drops the state of a parent process, and returns any earlier failure.
 */
static Status
object_of(const char *path, char *out)
{
	const char *name = path + sizeof STORE_REMOTE_PREFIX - 1, *part = remote_path_part(name);
	size_t len = part != NULL ? (size_t) (part - name) : 0;

	if (rclone_is_inherited())
		forget(false);
	if (part == NULL || part[strspn(part, "/")] == '\0' || strlen(path) >= FS_PATH_MAX)
		return status_fail(ST_USAGE,
						   "\"%s\" does not name a remote and a folder in it: write " STORE_REMOTE_PREFIX
						   "REMOTE:PATH, such as " STORE_REMOTE_PREFIX "s3:bucket/kvd%s",
						   path,
						   strchr(name, ',') != NULL
							   ? ". Put the value of an option in quotes if it has a colon or a comma"
							   : "");
	memcpy(out, name, len);
	for (const char *p = part; *p != '\0'; p++)
		if (*p != '/' || (p[1] != '/' && p[1] != '\0'))
			out[len++] = *p;
	out[len] = '\0';
	return store_failure();
}

static Status
check_name(const char *root)
{
	char object[FS_PATH_MAX];

	return object_of(root, object);
}

static Status
anchor(const char *root, char *out, size_t size)
{
	KV_TRY(check_name(root));
	snprintf(out, size, "%s", root);
	return rclone_anchor();
}

/*
 * Writes the parent folder of `root` to `out`. A folder at the top of a remote counts as its own parent, because its
 * neighbours are other buckets.
 */
static void
parent(const char *root, char *out)
{
	char object[FS_PATH_MAX];
	const char *part = object_of(root, object) == ST_OK ? remote_path_part(object) : NULL;
	const char *slash = part != NULL ? strrchr(part + 1, '/') : NULL;

	if (slash != NULL)
		snprintf(out, FS_PATH_MAX, STORE_REMOTE_PREFIX "%.*s", (int) (slash - object), object);
	else
		snprintf(out, FS_PATH_MAX, "%s", root);
}

/* ---- reading */

static Status
is_missing(const char *path)
{
	return status_fail(ST_NOT_FOUND, "there is no \"%s\"", path);
}

static Status
list(const char *path, FsListFn fn, void *arg)
{
	char folder[FS_PATH_MAX], last[FS_PATH_MAX] = "";
	Buf all = { 0 };
	Status st;

	KV_TRY(object_of(path, folder));
	st = listing_below(folder, &all);
	if (st == ST_OK && all.len == 0)
		st = is_missing(path);
	for (size_t at = 0; st == ST_OK && at < all.len; at += strlen((char *) all.data + at) + 1) {
		const char *name = (const char *) all.data + at + strlen(folder) + 1;
		size_t len = strcspn(name, "/");

		if (len == strlen(last) && strncmp(name, last, len) == 0)
			continue;
		snprintf(last, sizeof last, "%.*s", (int) len, name);
		st = fn(arg, last);
	}
	buf_free(&all);
	return st;
}

static Status
look_up(const char *path, char *object, uint64_t *bytes)
{
	char folder[FS_PATH_MAX];

	KV_TRY(object_of(path, object));
	(void) store_split(object, folder);
	KV_TRY(listing_cover(folder));
	return listing_find(object, bytes) ? ST_OK : is_missing(path);
}

static Status
size(const char *path, uint64_t *bytes)
{
	char object[FS_PATH_MAX];

	return look_up(path, object, bytes);
}

/*
 * Downloads an object. If it is missing, this lists the folder again, because a running archive may have staged or
 * renamed it since the listing.
 */
static Status
fetch(const char *path, char *local)
{
	char object[FS_PATH_MAX], folder[FS_PATH_MAX];
	uint64_t bytes;

	for (int tries = 1;; tries++) {
		Status st;

		KV_TRY(look_up(path, object, &bytes));
		st = download_get(object, local);
		if (st != ST_NOT_FOUND || tries == FETCH_TRIES)
			return st;
		(void) store_split(object, folder);
		download_drop(object);
		KV_TRY(listing_refresh(folder));
	}
}

static Status
fetch_newest(const char *path, char *local)
{
	char object[FS_PATH_MAX];

	KV_TRY(object_of(path, object));
	return download_newest(object, local);
}

static Status
expect(Slice paths)
{
	char object[FS_PATH_MAX];
	Buf objects = { 0 };
	Status st = ST_OK;

	for (size_t at = 0; st == ST_OK && at < paths.len; at += strlen((const char *) paths.data + at) + 1) {
		st = object_of((const char *) paths.data + at, object);
		if (st == ST_OK)
			st = buf_append(&objects, object, strlen(object) + 1);
	}
	if (st == ST_OK)
		st = download_plan(slice_buf(&objects));
	buf_free(&objects);
	return st;
}

static Status
refresh(const char *path)
{
	char folder[FS_PATH_MAX];

	KV_TRY(object_of(path, folder));
	download_drop(folder);
	return listing_refresh(folder);
}

/* ---- writing */

/* Reports unlimited space, because few remotes tell theirs. A full one refuses an upload. */
static Status
free_space(const char *root, uint64_t *bytes)
{
	*bytes = INT64_MAX;
	return check_name(root);
}

/*
 * Creates nothing, because a remote folder appears with its first object. It lists the folder as a whole for the calls
 * that follow.
 */
static Status
make_folder(const char *path)
{
	char folder[FS_PATH_MAX];

	KV_TRY(object_of(path, folder));
	return listing_cover(folder);
}

static Status
work_folder(const char *root, char *out)
{
	static const char *const folders[] = { "", REPO_BACKUPS, REPO_LOG };
	char object[FS_PATH_MAX], path[FS_PATH_MAX];

	KV_TRY(object_of(root, object));
	KV_TRY(rclone_temp_path("work", crc32c(0, object, strlen(object)), out));
	for (size_t i = 0; i < sizeof folders / sizeof *folders; i++) {
		snprintf(path, sizeof path, "%.400s/%s", out, folders[i]);
		KV_TRY(fs_mkdir(path));
	}
	return ST_OK;
}

static Status
put(const char *local, const char *path)
{
	char object[FS_PATH_MAX];

	KV_TRY(object_of(path, object));
	download_drop(object);
	return upload_put(local, object);
}

static Status
check_out(const char *path, const char *local)
{
	char object[FS_PATH_MAX], copy[FS_PATH_MAX];

	KV_TRY(object_of(path, object));
	KV_TRY(fetch(path, copy));
	download_drop(object);
	return fs_rename(copy, local);
}

static Status
check_in(const char *local, const char *path)
{
	char object[FS_PATH_MAX];

	KV_TRY(object_of(path, object));
	download_drop(object);
	return remote_replace(local, object);
}

static Status
replace(const char *path, const void *data, size_t len)
{
	char local[FS_PATH_MAX];

	KV_TRY(check_name(path));
	KV_TRY(rclone_temp_path("small", 0, local));
	KV_TRY(fs_replace_file(local, data, len));
	return check_in(local, path);
}

/* Queues the removal of an object and of its staged copy, which would otherwise count in its place. */
static Status
remove_object(const char *object)
{
	char staged[REMOTE_STAGED_MAX];
	uint64_t bytes;

	if (listing_find(remote_staged_name(object, staged), &bytes))
		KV_TRY(upload_remove(staged));
	listing_drop(staged);
	return upload_remove(object);
}

static Status
remove_all(const char *path)
{
	char name[FS_PATH_MAX];
	Buf all = { 0 };
	uint64_t bytes;
	Status st = look_up(path, name, &bytes);
	bool is_folder = st == ST_NOT_FOUND;

	if (st == ST_OK)
		st = remove_object(name);
	else if (is_folder)
		st = listing_below(name, &all);
	for (size_t at = 0; st == ST_OK && at < all.len; at += strlen((char *) all.data + at) + 1)
		st = remove_object((char *) all.data + at);
	buf_free(&all);
	KV_TRY(st);
	listing_drop(name);
	return is_folder ? upload_remove_folder(name) : ST_OK;
}

static Status
sync_all(const char *folder)
{
	KV_TRY(check_name(folder));
	return upload_sync();
}

/*
 * Copies the folder and then deletes the old one. At any time one of the two has all backups, and the old name is free
 * only when nothing else is left there.
 */
static Status
rename_root(const char *root, const char *to)
{
	static const char *const records = "/" REPO_BACKUPS "/*/" BACKUP_RECORD;
	char from[FS_PATH_MAX], object[FS_PATH_MAX];

	KV_TRY(object_of(root, from));
	KV_TRY(object_of(to, object));
	KV_TRY(rclone_run("write to", object, WORDS("copy", "--exclude", records, "--", from, object), NO_INPUT));
	KV_TRY(rclone_run("write to", object, WORDS("copy", "--", from, object), NO_INPUT));
	KV_TRY(remote_sync_disks(object));
	KV_TRY(
		rclone_run("remove files from", from, WORDS("delete", "--exclude", records, "--", from), NO_INPUT));
	KV_TRY(rclone_run("remove files from", from, WORDS("delete", "--rmdirs", "--", from), NO_INPUT));
	KV_TRY(refresh(root));
	return refresh(to);
}

/* ---- the folder of one backup */

static Status
publish(const char *dir, const char *folder)
{
	static const char *const names[] = { BACKUP_LIST, BACKUP_LOG };
	char local[FS_PATH_MAX], path[FS_PATH_MAX], object[FS_PATH_MAX];
	uint64_t bytes;

	for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
		snprintf(local, sizeof local, "%.480s/%s", dir, names[i]);
		snprintf(path, sizeof path, "%.480s/%s", folder, names[i]);
		KV_TRY(object_of(path, object));
		KV_TRY(store_folder.size(local, &bytes));
		KV_TRY(put(local, path));
		KV_TRY(listing_add_written(object, bytes));
	}
	KV_TRY(upload_sync());
	snprintf(local, sizeof local, "%.480s/" BACKUP_RECORD, dir);
	snprintf(path, sizeof path, "%.480s/" BACKUP_RECORD, folder);
	return check_in(local, path);
}

static bool
is_published(const char *folder)
{
	char path[FS_PATH_MAX];
	uint64_t bytes;

	snprintf(path, sizeof path, "%.480s/" BACKUP_RECORD, folder);
	return size(path, &bytes) != ST_NOT_FOUND;
}

static Status
withdraw(const char *folder, char *rest)
{
	snprintf(rest, FS_PATH_MAX, "%.480s/" BACKUP_RECORD, folder);
	KV_TRY(remove_all(rest));
	snprintf(rest, FS_PATH_MAX, "%s", folder);
	return upload_sync();
}

/* ---- locks */

static Status
lock(const char *root, const char *folder, int *out, char holder[STORE_HOLDER_MAX])
{
	char object[FS_PATH_MAX];
	bool creates;

	*out = -1;
	KV_TRY(object_of(root, object));
	KV_TRY(remote_lacks_bucket(object, &creates));
	KV_TRY(remote_lock(object, folder[0] != '\0', out, holder));
	if (creates)
		remote_warn(status_fail(
			ST_NOT_FOUND, "the bucket of \"%s\" did not exist, and rclone has created it: check its name",
			root));
	return ST_OK;
}

/* Discards unfinished uploads and removals first, because they must not happen after the lock is gone. */
static void
unlock(int held)
{
	upload_end(true);
	remote_unlock(held);
}

void
store_end(void)
{
	forget(!rclone_is_inherited());
	rclone_end();
}

const Store store_remote = {
	.check_name = check_name,
	.anchor = anchor,
	.parent = parent,
	.list = list,
	.size = size,
	.fetch = fetch,
	.fetch_newest = fetch_newest,
	.expect = expect,
	.refresh = refresh,
	.free_space = free_space,
	.mkdir = make_folder,
	.work_folder = work_folder,
	.put = put,
	.poll = upload_poll,
	.check_out = check_out,
	.check_in = check_in,
	.replace = replace,
	.remove = remove_all,
	.sync = sync_all,
	.rename = rename_root,
	.publish = publish,
	.is_published = is_published,
	.withdraw = withdraw,
	.lock = lock,
	.unlock = unlock,
	.log_file_max = 64U << 20,
	/* Keep log files small, because each round uploads the newest one again. */
	.log_file_enough = 1U << 20,
	.poll_ms = 1000,
};
