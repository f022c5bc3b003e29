/*
 * reset.c - kvd-redis-server --reset: replaces a stopped server's data by none, or by that of a named file.
 *
 * A start has to infer from the files in Redis' dir whether somebody wants a reset or a restore, and these can look
 * the same. With this command a script says what it wants. Afterwards the folder has a new data directory (*store*),
 * and no file of Redis that this store does not know, so the next start has nothing to infer.
 *
 * 1. The new store is made as STORE.importing. The import checks the whole file. A failure or a kill changes nothing.
 * 2. Renaming it to STORE.reset commits the reset. That folder lists Redis' files that have to go, with their sums.
 * 3. The old store and the listed files are removed, and the new store gets its name. Each of these steps can be
 *    repeated, so after a kill the next start or reset completes them.
 */
#include <libgen.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "launcher.h"
#include "common/kv_assert.h"
#include "port/fs.h"

/* This file in the new data directory lists the files of Redis that the reset removes. */
#define MARKER_OBSOLETE "obsolete"

static bool is_advised;

void
reset_advise(void)
{
	is_advised = true;
}

bool
reset_is_advised(void)
{
	return is_advised;
}

const char *
reset_pending_name(const char *store)
{
	return text_of("%s.reset", store);
}

/* ---- after the commit */

/*
 * Removes the files that MARKER_OBSOLETE lists. A file with other contents was put there after a kill, so it stays, and
 * the start treats it like any other.
 */
static Status
remove_obsolete_files(const char *pending)
{
	const char *list, *present;

	KV_TRY(marker_read(pending, MARKER_OBSOLETE, &list));
	for (const char *sum, *name; redis_files_next(&list, &sum, &name);) {
		KV_TRY(file_sum(name, &present));
		if (present == NULL || strcmp(present, sum) != 0)
			continue;
		KV_TRY(fs_unlink(name));
		KV_TRY(fs_sync_dir(dirname(text_of("%s", name))));
	}
	/* A failure is ignored: the folder may be a mount point, or contain other files. */
	(void) rmdir(options.append_dir.text);
	return marker_remove(pending, MARKER_OBSOLETE);
}

/*
 * Replaces the old data directory by the new one. The old one is renamed first, so that no server can start on a part
 * of it.
 */
static Status
complete(const char *store)
{
	const char *pending = reset_pending_name(store), *old = store_unfinished_name(store);

	KV_TRY(fs_remove_tree(old));
	if (access(store, F_OK) == 0)
		KV_TRY(fs_rename(store, old));
	KV_TRY(fs_remove_tree(old));
	KV_TRY(remove_obsolete_files(pending));
	KV_TRY(fs_rename(pending, store));
	return fs_sync_dir(".");
}

Status
reset_resume(const char *store)
{
	const char *pending = reset_pending_name(store);

	KV_DEBUG_ASSERT(store_is_locked() || store_is_temporary());
	if (!marker_exists(pending, MARKER_MADE))
		return ST_OK;
	log_line("an earlier " PROGRAM " --reset was interrupted, and is completed now");
	return complete(store) == ST_OK
			   ? ST_OK
			   : status_prefix(ST_IO_ERROR, "cannot complete the reset, whose data is in %s", pending);
}

/* ---- before the commit */

static bool
are_same_file(const char *path, const char *other)
{
	struct stat a, b;

	return stat(path, &a) == 0 && stat(other, &b) == 0 && a.st_dev == b.st_dev && a.st_ino == b.st_ino;
}

/*
 * Returns the list of Redis' files that the reset keeps. `source` is never removed, and if it is one of the append-only
 * files, all of those stay.
 */
static const char *
files_that_stay(const char *files, const char *source)
{
	const char *log = redis_files_without(files, options.dump_name.text), *list = log;

	if (source == NULL)
		return "";
	if (are_same_file(source, options.dump_name.text))
		return redis_files_without_log(files);
	for (const char *sum, *name; redis_files_next(&list, &sum, &name);)
		if (are_same_file(source, name))
			return log;
	return are_same_file(source, options.append_dir.text) ? log : "";
}

static bool
lies_in(const char *path, const char *folder)
{
	char real_path[PATH_BYTES], real_folder[PATH_BYTES];

	return realpath(path, real_path) != NULL && realpath(folder, real_folder) != NULL &&
		   begins_with(real_path, text_of("%s/", real_folder));
}

static Status
check_source(const char *store, const char *source)
{
	struct stat file;

	if (stat(source, &file) != 0)
		return status_fail_errno(ST_USAGE, "cannot open \"%s\"", source);
	if (S_ISREG(file.st_mode) && file.st_size == 0)
		return status_fail(ST_USAGE, "%s is empty. For an empty server, leave out --from", source);
	if (lies_in(source, store) || lies_in(source, store_unfinished_name(store)))
		return status_fail(ST_USAGE, "%s lies in a folder that the reset removes: copy it elsewhere", source);
	return ST_OK;
}

/*
 * Checks for removals that would fail only after the commit. A data directory on another disk is refused, too, because
 * its successor would end up on this disk.
 */
static Status
check_removable(const char *store, const char *obsolete)
{
	struct stat entry, here;

	if (redis_files_have_log(obsolete) && access(options.append_dir.text, F_OK) == 0 &&
		access(options.append_dir.text, W_OK) != 0)
		return status_fail_errno(ST_USAGE, "user %ld has to be able to write %s", fs_my_user(),
								 absolute_path(options.append_dir.text));
	if (lstat(store, &entry) != 0 || (S_ISDIR(entry.st_mode) && stat(".", &here) == 0 &&
									  entry.st_dev == here.st_dev && access(store, W_OK) == 0))
		return ST_OK;
	return status_fail(ST_USAGE, "%s is a link, a mount or read-only, so the reset cannot replace it",
					   absolute_path(store));
}

static Status
prepare(const char *store, const char *source)
{
	const char *unfinished = store_unfinished_name(store), *files, *staying, *obsolete, *list;

	KV_TRY(redis_files_list(&files));
	obsolete = files;
	list = staying = files_that_stay(files, source);
	for (const char *sum, *name; redis_files_next(&list, &sum, &name);)
		obsolete = redis_files_without(obsolete, name);
	KV_TRY(check_removable(store, obsolete));
	KV_TRY(store_make_successor(store, source, files));
	if (staying[0] != '\0')
		KV_TRY(marker_write(unfinished, MARKER_KNOWN_FILES, staying));
	KV_TRY(marker_write(unfinished, MARKER_OBSOLETE, obsolete));
	children_await(-1, 0);
	if (children_stop_signal() != 0)
		return status_fail(ST_SHUTTING_DOWN, "the reset was cancelled");
	return fs_rename(unfinished, reset_pending_name(store));
}

static Status
commit(const char *store, const char *source)
{
	const char *cause;
	Status st;

	if (source != NULL)
		KV_TRY(check_source(store, source));
	st = prepare(store, source);
	if (st == ST_OK)
		return st;
	cause = text_of("%s", status_detail());
	if (fs_remove_tree(store_unfinished_name(store)) != ST_OK)
		log_line("%s", status_detail());
	return status_fail(st, "%s", cause);
}

Status
reset_run(const char *source)
{
	const char *store;

	if (store_lock_folder(&store) != ST_OK)
		return status_prefix(ST_BUSY, "nothing was reset");
	KV_TRY(reset_resume(store));
	store_take_own_dump_name();
	(void) append_files_choose_name(store);
	if (commit(store, source) != ST_OK)
		return status_prefix(ST_USAGE, "nothing was reset");
	if (fs_sync_dir(".") != ST_OK || complete(store) != ST_OK)
		return status_prefix(ST_IO_ERROR, "the reset is not complete, and the next start continues it");
	if (source != NULL)
		log_line("%s now has the data of %s", absolute_path(store), source);
	else
		log_line("%s is now empty", absolute_path(store));
	return ST_OK;
}
