/*
 * dump_file.c - replaces dump.rdb by a new dump, without destroying a file that kvd has not written.
 *
 * kvd-redis-server writes dump.rdb for backup scripts and for a return to Redis. The file there may be Redis' own, or
 * a backup that an operator has put back. Scripts copy it and change its owner, so its inode and times say
 * little. Instead, the file MARKER_KNOWN_FILES lists the checksums of what kvd has imported or written.
 *
 * 1. A new dump is listed first and then renamed into place, so a kill leaves no partial or unknown dump.
 * 2. A file that kvd has not written is first kept under another name: by a hard link, or else by a rename.
 * 3. An unknown dump may be meant as a restore. So automatic saves leave it for the next start to examine, and only a
 *    client's request, such as SAVE, replaces it.
 */
#include <sys/stat.h>
#include <unistd.h>

#include "launcher.h"
#include "port/fs.h"

#define READS_MAX 5

/* Returns the result of stat(), or all zeros if that fails. */
static struct stat
stat_of(const char *path)
{
	struct stat file;

	return stat(path, &file) == 0 ? file : (struct stat){ 0 };
}

int64_t
dump_file_time(void)
{
	return stat_of(options.dump_name.text).st_mtime;
}

typedef enum Occupant { NOBODY, OWN_DUMP, IMPORTED_DUMP, PUT_BACK } Occupant;

/* Computes the dump's checksum, and repeats that if the file was changed or replaced while it was being read. */
static Status
present_sum(const char *name, const char **sum)
{
	for (int i = 0; i < READS_MAX; i++) {
		struct stat before = stat_of(name), after;

		KV_TRY(file_sum(name, sum));
		after = stat_of(name);
		if (before.st_ino == after.st_ino && before.st_ctim.tv_sec == after.st_ctim.tv_sec &&
			before.st_ctim.tv_nsec == after.st_ctim.tv_nsec)
			return ST_OK;
	}
	return status_fail(ST_BUSY, "another program keeps changing %s: try again when it has finished", name);
}

/*
 * Classifies the present dump file, and returns its checksum in *sum. An imported dump of another kvd counts as
 * IMPORTED_DUMP until this data directory has written its first dump.
 */
static Status
find_occupant(const char *store, Occupant *who, const char **sum)
{
	const char *name = options.dump_name.text, *known;

	*who = NOBODY;
	*sum = NULL;
	if (fs_is_file(name))
		KV_TRY(present_sum(name, sum));
	if (*sum == NULL)
		return ST_OK;
	KV_TRY(marker_read(store, MARKER_KNOWN_FILES, &known));
	if (redis_files_name(redis_files_without_log(known), *sum) == NULL)
		*who = PUT_BACK;
	else
		*who = dump_head_is_kvds(name) && marker_exists(store, LAUNCHER_MARKER_DUMPED) ? OWN_DUMP
																					   : IMPORTED_DUMP;
	return ST_OK;
}

Status
dump_file_known_sum(const char *store, const char **sum)
{
	Occupant who;

	KV_TRY(find_occupant(store, &who, sum));
	if (who == PUT_BACK)
		*sum = NULL;
	return ST_OK;
}

static Status
check_occupant(const char *store, bool is_requested, Occupant *who)
{
	const char *sum;

	if (options.dump_name.text[0] == '\0')
		return status_fail(ST_USAGE, "dbfilename is empty");
	KV_TRY(find_occupant(store, who, &sum));
	if (*who != PUT_BACK || is_requested)
		return ST_OK;
	return status_fail(
		ST_BUSY,
		"somebody has put that file there. To go back to it, stop the server and move %s away. To "
		"keep kvd's data instead, send SAVE",
		store);
}

Status
dump_file_check_replaceable(const char *store, bool is_requested)
{
	Occupant who;

	/* A requested dump may replace any file, so none is read. */
	if (is_requested && options.dump_name.text[0] != '\0')
		return ST_OK;
	return check_occupant(store, is_requested, &who);
}

/*
 * Keeps the present dump under its name plus KEPT_ENDING. Without hard links, as on exFAT, the file is renamed, so
 * dbfilename is missing for a moment. A copy could fill the disk.
 */
static Status
keep_under_another_name(void)
{
	const char *name = options.dump_name.text, *kept = text_of("%s" KEPT_ENDING, name);

	for (int n = 2; access(kept, F_OK) == 0; n++) {
		/* An earlier job may have been killed after it had made this link. */
		if (stat_of(kept).st_ino == stat_of(name).st_ino)
			return ST_OK;
		kept = text_of("%s" KEPT_ENDING ".%d", name, n);
	}
	if (fs_link(name, kept) != ST_OK)
		KV_TRY(fs_rename(name, kept));
	log_line("kvd has not written the present %s, so it keeps that file as %s", name, kept);
	return fs_sync_dir(".");
}

Status
dump_file_replace(const char *store, const char *path, bool is_requested)
{
	const char *name = options.dump_name.text, *sum, *known;
	Occupant who = NOBODY;

	KV_TRY(marker_expect_file(store, path, name, &sum));
	KV_TRY(check_occupant(store, is_requested, &who));
	if (who == IMPORTED_DUMP || who == PUT_BACK)
		KV_TRY(keep_under_another_name());
	KV_TRY(marker_write(store, LAUNCHER_MARKER_DUMPED, ""));
	KV_TRY(put_back_expect(store, TO_DUMP, sum));
	give_mode_of_redis(path, 0666);
	KV_TRY(fs_rename(path, name));
	KV_TRY(fs_sync_dir("."));
	KV_TRY(put_back_record(store, TO_DUMP, sum));
	/* Any earlier dump by this name is unknown from now on, so it is noticed when it comes back. */
	KV_TRY(marker_read(store, MARKER_KNOWN_FILES, &known));
	return marker_write(store, MARKER_KNOWN_FILES,
						text_of("%s%s %s\n", redis_files_without(known, name), sum, name));
}
