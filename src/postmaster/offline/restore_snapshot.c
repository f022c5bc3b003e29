/*
 * restore_snapshot.c - kvd --restore FILE: the file of "etcdctl snapshot save" becomes a new data directory.
 *
 * kvd answers etcd's snapshot call, so backup jobs written for etcd keep working. The file that they get is not in
 * etcd's format: it is a kvd backup, packed into one file. So it is unpacked into a temporary folder inside the new
 * directory, and restore.c restores it like any backup. A snapshot of a real etcd is refused; it needs --import-etcd.
 *
 * Offline. The whole file is checked before anything is written.
 */
#include <inttypes.h>

#include "backend/etcd_snapshot.h"
#include "backup/snapshot_file.h"
#include "port/fs.h"
#include "postmaster_internal.h"

#define UNPACKED "snapshot.tmp"

static int fd = -1;

static Status
check_kind(const char *path, bool *is_snapshot)
{
	uint8_t bytes[SNAPSHOT_HEAD];
	Slice head = { bytes, 0 };
	Status st = fs_pread(fd, bytes, sizeof bytes, 0, &head.len);

	if (st != ST_OK)
		return status_prefix(st, "%s is read twice, so it has to be a file or a folder, and not a pipe",
							 path);
	if (head.len == 0)
		return status_fail(ST_CORRUPT, "nothing was restored: %s is empty", path);
	if (bolt_recognizes(head) || slice_has_prefix(head, slice_str("{\"header\"")))
		return status_fail(ST_USAGE,
						   "%s was made by etcd, not by kvd: use --import-etcd instead of --restore", path);
	*is_snapshot = snapshot_file_recognizes(head);
	return ST_OK;
}

static Status
check_space(void)
{
	uint64_t size, left;

	KV_TRY(fs_size(fd, &size));
	KV_TRY(fs_free_space(".", &left));
	if (left / 2 >= size)
		return ST_OK;
	return status_fail(ST_NO_SPACE,
					   "the snapshot does not fit here: %" PRIu64 " MB are free, and %" PRIu64
					   " MB are needed while it is unpacked",
					   left >> 20, (size >> 19) + 1);
}

Status
restore_snapshot_check(const char *path, const Wish *wish, bool *is_snapshot)
{
	Status st;

	*is_snapshot = false;
	if (!fs_is_file(path))
		return ST_OK;
	KV_TRY(fs_open(path, FS_READ, &fd));
	KV_TRY(check_kind(path, is_snapshot));
	if (!*is_snapshot)
		return fs_close(fd);
	if (wish->backup != NULL || wish->time_ms != 0 || wish->lsn != 0)
		return status_fail(ST_USAGE, "%s is a snapshot of one moment: leave out --time, --lsn and --backup",
						   path);
	KV_TRY(check_space());
	st = snapshot_file_check(fd);
	return st == ST_OK ? ST_OK : status_prefix(st, "nothing was restored from %s", path);
}

static Status
unpack_and_restore(const char *shown, bool hash)
{
	Status st = snapshot_file_unpack(fd, UNPACKED);

	if (st != ST_OK)
		return status_prefix(st, "nothing was restored from the snapshot");
	KV_TRY(restore_check(UNPACKED, &(Wish){ 0 }));
	return restore_do(shown, hash);
}

Status
restore_snapshot_do(const char *shown, bool hash)
{
	Status st, removed;

	KV_TRY(initdir_make_marker(RESTORE_MARKER));
	/* An interrupted restore may have left this folder. */
	KV_TRY(fs_remove_tree(UNPACKED));
	st = unpack_and_restore(shown, hash);
	removed = fs_remove_tree(UNPACKED);
	return st != ST_OK ? st : removed;
}
