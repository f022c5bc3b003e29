/*
 * leftover.c - tells whether append-only files are only what a deleted data directory has left behind.
 *
 * With appendonly yes, kvd-redis-server writes Redis' append-only files, and imports them if it finds no data
 * directory (*store*). Release 0.5 wrote none, so scripts made for it reset a server by deleting only the store and
 * the dump. An import would bring the deleted data back. But the same files may be a backup, which has to be imported.
 *
 * So they are a *leftover*, which a start sets aside, only if:
 * 1. they have replaced no files but a leftover, and neither a client nor kvd-follow-appendonly has asked for them;
 * 2. nobody has copied them back, moved them or linked them since kvd wrote them;
 * 3. their store was deleted, and not moved away or found damaged.
 *
 * A marker file records their inodes and times, to check 2. It has one hard link inside the store and one
 * outside, so a link count of one shows that the store was deleted. Without a matching marker the files are imported,
 * which loses nothing, so the marker needs neither a sync nor an atomic write.
 */
#include <sys/stat.h>
#include <unistd.h>

#include "launcher.h"
#include "port/fs.h"

#define MARKER_UNASKED "unasked"

/* Returns the name of the marker's link outside the data directory. The name is chosen to survive rm -r kvd-data*. */
static const char *
outer_name(void)
{
	return text_of(".kvd-%s-%s", options.append_dir.text, options.append_name.text);
}

static const char *
line_of(const char *path)
{
	struct stat file;

	if (stat(path, &file) != 0)
		return "-\n";
	return text_of("%ju,%ju,%jd.%ld\n", (uintmax_t) file.st_dev, (uintmax_t) file.st_ino,
				   (intmax_t) file.st_ctim.tv_sec, file.st_ctim.tv_nsec);
}

static const char *
present_identity(void)
{
	return text_of("%s%s%s", line_of(append_files_base()), line_of(append_files_path()),
				   line_of(options.append_dir.text));
}

/* Overwrites the marker file in place, because a rename would separate its two hard links. */
static Status
write_marker_in_place(const char *store, const char *text)
{
	int fd;
	Status st;

	KV_TRY(fs_open(marker_path(store, MARKER_UNASKED), FS_WRITE, &fd));
	st = fs_pwrite(fd, text, strlen(text), 0);
	if (st == ST_OK)
		st = fs_truncate(fd, strlen(text));
	KV_TRY(fs_close(fd));
	return st;
}

Status
leftover_rule_out(const char *store)
{
	if (!marker_exists(store, MARKER_UNASKED))
		return ST_OK;
	KV_TRY(fs_remove_tree(outer_name()));
	return marker_remove(store, MARKER_UNASKED);
}

Status
leftover_record(const char *store, bool are_first, bool is_requested)
{
	const char *marker = marker_path(store, MARKER_UNASKED);

	if (is_requested || append_files_are_wanted_by_directive())
		return leftover_rule_out(store);
	if (are_first) {
		/* The marker of files by another name is about to lose a link. */
		if (marker_exists(store, MARKER_UNASKED))
			KV_TRY(write_marker_in_place(store, "-\n"));
		KV_TRY(marker_write(store, MARKER_UNASKED, ""));
		give_mode_of_redis(marker, 0644);
		KV_TRY(fs_remove_tree(outer_name()));
		if (fs_link(marker, outer_name()) != ST_OK)
			return status_prefix(ST_IO_ERROR, "to start afresh here, you will have to remove %s, too",
								 append_files_location());
	}
	return marker_exists(store, MARKER_UNASKED) ? write_marker_in_place(store, present_identity()) : ST_OK;
}

Status
leftover_find(Leftover *found)
{
	struct stat marker_stat;
	const char *recorded;

	*found = LEFTOVER_NONE;
	if (append_files_are_wanted_by_directive() || access(outer_name(), R_OK) != 0 ||
		stat(outer_name(), &marker_stat) != 0)
		return ST_OK;
	KV_TRY(read_text(outer_name(), &recorded));
	if (strcmp(recorded, present_identity()) == 0)
		*found = marker_stat.st_nlink == 1 ? LEFTOVER_OF_DELETED_STORE : LEFTOVER_OF_KEPT_STORE;
	return ST_OK;
}
