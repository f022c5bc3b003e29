/*
 * store_folder.c - backups in a local or mounted folder.
 *
 * This is the Store (backup/store.h) for a file system; store_remote.c has the other one. Files are written where they
 * stay, without a temporary copy. A rename makes a backup count, so a kill leaves none that only looks complete. A
 * missing path that looks like a URL is refused, because its user did not mean a local folder.
 */
#include <stdio.h>

#include "backup_internal.h"
#include "common/address_secret.h"
#include "port/child.h"

#define LOG_FILE_BYTES (16U << 20)

static Status
check_name(const char *root)
{
	Status st = fs_list(root, store_ignore_name, NULL);
	const char *url = strstr(root, "://"), *slash = strchr(root, '/');

	if (st == ST_NOT_FOUND && url != NULL)
		return status_fail(
			ST_USAGE,
			"\"%s\" is a URL, but backups are kept only in local folders and in remotes of rclone: "
			"make a remote with rclone config, and write " STORE_REMOTE_PREFIX "REMOTE:%s",
			root, strchr(url, '@') != NULL || address_has_secret(root) ? "PATH" : url + 3);
	if (st == ST_NOT_FOUND && store_looks_remote(root) && slash != NULL && slash[1] != '\0')
		return repo_is_missing(ST_USAGE, root);
	if (st == ST_IO_ERROR && fs_is_file(root))
		return status_fail(
			ST_USAGE,
			"\"%s\" is a file, not a folder of backups. If it is a tar archive, unpack it into an "
			"empty folder first, and name that folder",
			root);
	return ST_OK;
}

static Status
anchor(const char *root, char *out, size_t size)
{
	size_t len = 0;

	/* Check the name here, so that the message has it as it was typed. */
	if (store_looks_remote(root))
		return check_name(root) != ST_OK ? ST_USAGE : repo_is_missing(ST_NOT_FOUND, root);
	if (root[0] != '/') {
		KV_TRY(child_enter_dir(".", out, size - 1));
		len = strlen(out);
		out[len++] = '/';
	}
	snprintf(out + len, size - len, "%s", root);
	return ST_OK;
}

/* The path ROOT/.. is resolved by the system, so it is right even with a final slash, "." or links. */
static void
parent(const char *root, char *out)
{
	snprintf(out, FS_PATH_MAX, "%.500s/..", root);
}

static Status
size(const char *path, uint64_t *bytes)
{
	Status st, closed;
	int fd;

	KV_TRY(fs_open(path, FS_READ, &fd));
	st = fs_size(fd, bytes);
	closed = fs_close(fd);
	return st != ST_OK ? st : closed;
}

static Status
same_path(const char *path, char *out)
{
	snprintf(out, FS_PATH_MAX, "%s", path);
	return ST_OK;
}

static Status
expect(Slice paths)
{
	(void) paths;
	return ST_OK;
}

static Status
refresh(const char *folder)
{
	(void) folder;
	return ST_OK;
}

static Status
always_ready(bool all, bool *ready)
{
	(void) all;
	*ready = true;
	return ST_OK;
}

/* Does nothing, because a local repository's files are written where they stay. */
static Status
in_place(const char *from, const char *to)
{
	(void) from;
	(void) to;
	return ST_OK;
}

static Status
publish(const char *local, const char *folder)
{
	char backups[FS_PATH_MAX];

	(void) store_split(folder, backups);
	KV_TRY(fs_rename(local, folder));
	return fs_sync_dir(backups);
}

/*
 * Returns true if the folder counts as a backup. In a local repository, the folder's name makes it a backup. A missing
 * BACKUP is damage, unless the folder is another program's.
 */
static bool
is_published(const char *folder)
{
	char record[FS_PATH_MAX];

	snprintf(record, sizeof record, "%.480s/" BACKUP_RECORD, folder);
	return fs_is_file(record) || !repo_has_foreign(folder);
}

static Status
withdraw(const char *folder, char *rest)
{
	char backups[FS_PATH_MAX];

	(void) store_split(folder, backups);
	snprintf(rest, FS_PATH_MAX, "%.480s/" REPO_UNFINISHED, backups);
	KV_TRY(fs_remove_tree(rest));
	KV_TRY(fs_rename(folder, rest));
	return fs_sync_dir(backups);
}

static Status
lock(const char *root, const char *folder, int *fd, char holder[STORE_HOLDER_MAX])
{
	char path[FS_PATH_MAX];
	pid_t pid = 0;
	Status st;

	snprintf(path, sizeof path, "%.400s/%s%s" REPO_LOCK, root, folder, folder[0] != '\0' ? "/" : "");
	st = child_lock_file(path, fd, &pid);
	snprintf(holder, STORE_HOLDER_MAX, "process %ld", (long) pid);
	return st;
}

static void
unlock(int fd)
{
	if (fs_close(fd) != ST_OK)
		/* A failure is ignored, because nothing was written through the descriptor. */
		(void) status_detail();
}

/* Makes a folder and its missing parents, so that they survive a power cut. */
static Status
make_path(const char *root)
{
	char path[FS_PATH_MAX], above[FS_PATH_MAX + sizeof "/.."];

	for (size_t len = 1; len <= strlen(root); len++) {
		if (root[len] != '/' && root[len] != '\0')
			continue;
		snprintf(path, sizeof path, "%.*s", (int) len, root);
		if (fs_list(path, store_ignore_name, NULL) != ST_NOT_FOUND)
			continue;
		KV_TRY(fs_mkdir(path));
		snprintf(above, sizeof above, "%s/..", path);
		if (fs_may_use(above, false) == ST_OK)
			KV_TRY(fs_sync_dir(above));
	}
	/* fs_mkdir() reports what is wrong with a name that exists. */
	return fs_mkdir(root);
}

const Store store_folder = {
	.check_name = check_name,
	.anchor = anchor,
	.parent = parent,
	.list = fs_list,
	.size = size,
	.fetch = same_path,
	.fetch_newest = same_path,
	.expect = expect,
	.refresh = refresh,
	.free_space = fs_free_space,
	.mkdir = make_path,
	.work_folder = same_path,
	.put = fs_rename,
	.poll = always_ready,
	.check_out = in_place,
	.check_in = in_place,
	.replace = fs_replace_file,
	.remove = fs_remove_tree,
	.sync = fs_sync_dir,
	.rename = fs_rename,
	.publish = publish,
	.is_published = is_published,
	.withdraw = withdraw,
	.lock = lock,
	.unlock = unlock,
	.log_file_max = LOG_FILE_BYTES,
	.log_file_enough = LOG_FILE_BYTES,
	.poll_ms = 100,
};
