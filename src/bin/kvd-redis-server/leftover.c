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
 * A small file, the *stamp*, records their inodes and times, to check 2. It has one hard link inside the store and one
 * outside, so a link count of one shows that the store was deleted. Without a matching stamp the files are imported,
 * which loses nothing, so the stamp needs neither a sync nor an atomic write.
 *
 * The stamp also records its own inode and owner. If those have changed, somebody has copied or chowned the whole
 * folder, which explains why the inodes or the times of the files have changed, too.
 */
#include <sys/stat.h>
#include <unistd.h>

#include "launcher.h"
#include "port/fs.h"

#define MARK_UNASKED "unasked"

/* It outlasts rm -r kvd-data*. */
static const char *
outer_name(void)
{
	return text_of(".kvd-%s-%s", options.append_dir.text, options.append_name.text);
}

/* The lines of a stamp. */
enum { BASE_SUM, OWN_INODE, OWN_ACCESS, FILES_WRITTEN, FILES_CHANGED, STAMP_LINES };

static const char *
time_text(struct timespec t)
{
	return text_of("%jd.%ld", (intmax_t) t.tv_sec, t.tv_nsec);
}

static const char *
inode_text(const struct stat *file)
{
	return text_of("%ju,%ju", (uintmax_t) file->st_dev, (uintmax_t) file->st_ino);
}

/* list: the append-only files with their checksums. own: the stamp's file. */
static void
describe_present(const char *list, const struct stat *own, const char *line[STAMP_LINES])
{
	const char *paths[] = { append_files_base(), append_files_path(), options.append_dir.text };
	const char *sum = redis_files_sum(list, paths[0]);

	line[BASE_SUM] = sum != NULL ? sum : "-";
	line[OWN_INODE] = inode_text(own);
	line[OWN_ACCESS] =
		text_of("%ju,%ju,%jo", (uintmax_t) own->st_uid, (uintmax_t) own->st_gid, (uintmax_t) own->st_mode);
	line[FILES_WRITTEN] = line[FILES_CHANGED] = "";
	for (size_t i = 0; i < sizeof paths / sizeof *paths; i++) {
		struct stat file;

		if (stat(paths[i], &file) != 0)
			continue;
		line[FILES_WRITTEN] =
			text_of("%s%s,%s ", line[FILES_WRITTEN], inode_text(&file), time_text(file.st_mtim));
		line[FILES_CHANGED] = text_of("%s%s ", line[FILES_CHANGED], time_text(file.st_ctim));
	}
}

static bool
are_wanted_by_directive(void)
{
	return options.follows_appendonly.origin != NULL && options.follows_appendonly.number != 0;
}

/* In place, because a rename would part the two names. */
static Status
write_stamp(const char *store, const char *text)
{
	int fd;
	Status st;

	KV_TRY(fs_open(mark_path(store, MARK_UNASKED), FS_WRITE, &fd));
	st = fs_pwrite(fd, text, strlen(text), 0);
	if (st == ST_OK)
		st = fs_truncate(fd, strlen(text));
	KV_TRY(fs_close(fd));
	return st;
}

Status
leftover_rule_out(const char *store)
{
	if (!mark_exists(store, MARK_UNASKED))
		return ST_OK;
	KV_TRY(fs_remove_tree(outer_name()));
	return mark_remove(store, MARK_UNASKED);
}

Status
leftover_note(const char *store, const char *list, bool are_first, bool is_requested)
{
	const char *mark = mark_path(store, MARK_UNASKED), *line[STAMP_LINES], *text = "";
	struct stat own;

	if (is_requested || are_wanted_by_directive())
		return leftover_rule_out(store);
	if (are_first) {
		if (mark_exists(store, MARK_UNASKED)) /* the stamp of files by another name is about to lose a link */
			KV_TRY(write_stamp(store, "-\n"));
		KV_TRY(mark_write(store, MARK_UNASKED, ""));
		give_mode_of_redis(mark, 0644);
		KV_TRY(fs_remove_tree(outer_name()));
		if (fs_link(mark, outer_name()) != ST_OK)
			return status_prefix(ST_IO_ERROR, "to start afresh here, you will have to remove %s, too",
								 append_files_place());
	}
	if (stat(mark, &own) != 0)
		return ST_OK;
	describe_present(list, &own, line);
	for (int i = 0; i < STAMP_LINES; i++)
		text = text_of("%s%s\n", text, line[i]);
	return write_stamp(store, text);
}

Status
leftover_find(const char *list, Leftover *found)
{
	const char *noted, *now[STAMP_LINES];
	bool is_same[STAMP_LINES];
	struct stat own;

	*found = LEFTOVER_NONE;
	if (are_wanted_by_directive() || access(outer_name(), R_OK) != 0 || stat(outer_name(), &own) != 0)
		return ST_OK;
	KV_TRY(read_text(outer_name(), &noted));
	describe_present(list, &own, now);
	for (int i = 0; i < STAMP_LINES; i++) {
		is_same[i] = begins_with(noted, text_of("%s\n", now[i]));
		noted += strcspn(noted, "\n");
		noted += *noted == '\n';
	}
	if (!is_same[BASE_SUM])
		return ST_OK;
	if (!is_same[OWN_INODE]) /* a backup of the folder leaves the store out, so nobody need have deleted it */
		*found = LEFTOVER_OF_KEPT_STORE;
	else if (is_same[FILES_WRITTEN] && (is_same[FILES_CHANGED] || !is_same[OWN_ACCESS]))
		*found = own.st_nlink == 1 ? LEFTOVER_OF_DELETED_STORE : LEFTOVER_OF_KEPT_STORE;
	return ST_OK;
}
