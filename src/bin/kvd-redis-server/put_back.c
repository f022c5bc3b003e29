/*
 * put_back.c - tells whether somebody has put back a dump or append-only files that the data directory already knows.
 *
 * Users of Redis restore a backup by copying it into place and restarting. kvd-redis-server normally notices that by
 * the checksum. But the backup may be kvd's own latest file, put back to undo the writes since then. So a *marker*, a
 * small file in the data directory (the *store*), records the inode and the times of the file as kvd left it.
 *
 * Other tools change inodes and times, too. So the result may only make a start fail, and never chooses the data.
 */
#include <sys/stat.h>

#include "launcher.h"

#define MARKER_SENT "sent"
#define UNKNOWN "-"
/* In a marker, this precedes what a stop has recorded. */
#define STOPPED "stopped:"
/* A client on this machine has written its downloaded dump within this many seconds, plus the time for its size. */
#define DOWNLOAD_S 5
#define DOWNLOAD_BYTES_PER_S (5 * MB)

typedef struct Placed {
	const char *sum;
	/* The inode and the mtime of the file. */
	const char *file;
	/* STOPPED and the ctime of the file at the stop. Any other text means that no stop has recorded it. */
	const char *changed;
	/* The inode and the mtime of MARKER_MADE. That file is never rewritten, so only a copy of the store has others. */
	const char *store;
} Placed;

static const char *
marker_of(unsigned target)
{
	return target == TO_DUMP ? "placed" : "placed-log";
}

static const char *
path_of(unsigned target)
{
	return target == TO_DUMP ? options.dump_name.text : append_files_base();
}

static const char *
identity_of(const char *path)
{
	struct stat file;

	if (stat(path, &file) != 0)
		return UNKNOWN;
	return text_of("%ju,%jd.%ld", (uintmax_t) file.st_ino, (intmax_t) file.st_mtim.tv_sec,
				   file.st_mtim.tv_nsec);
}

static const char *
stopped_change_time_of(const char *path)
{
	struct stat file;

	if (stat(path, &file) != 0)
		return STOPPED UNKNOWN;
	return text_of(STOPPED "%jd.%ld", (intmax_t) file.st_ctim.tv_sec, file.st_ctim.tv_nsec);
}

/* Reads the marker of `target`. placed->sum is NULL if there is none. */
static Status
read_placed(const char *store, unsigned target, Placed *placed)
{
	const char *text;

	KV_TRY(marker_read(store, marker_of(target), &text));
	if (!redis_files_next(&text, &placed->sum, &placed->file) ||
		!redis_files_next(&text, &placed->changed, &placed->store))
		placed->sum = NULL;
	return ST_OK;
}

static Status
write_placed(const char *store, unsigned target, Placed placed)
{
	return marker_write(store, marker_of(target),
						text_of("%s %s\n%s %s\n", placed.sum, placed.file, placed.changed, placed.store));
}

Status
put_back_expect(const char *store, unsigned target, const char *sum)
{
	Placed placed;

	KV_TRY(read_placed(store, target, &placed));
	return placed.sum != NULL && strcmp(placed.sum, sum) == 0 ? marker_write(store, marker_of(target), "")
															  : ST_OK;
}

Status
put_back_record(const char *store, unsigned target, const char *sum)
{
	/* A file that is missing may come back, so its record stays. */
	if (sum == NULL)
		return ST_OK;
	return write_placed(
		store, target,
		(Placed){ sum, identity_of(path_of(target)), UNKNOWN, identity_of(marker_path(store, MARKER_MADE)) });
}

Status
put_back_record_start(const char *store, const char *files)
{
	for (unsigned target = TO_DUMP; target <= TO_LOG; target++)
		KV_TRY(put_back_record(store, target, redis_files_sum(files, path_of(target))));
	return marker_remove(store, MARKER_SENT);
}

/*
 * cp -p, or mv away and back, changes only the ctime. So do backups that link a file or change its owner, which run
 * beside the server. Therefore the ctime counts only from the stop on.
 */
Status
put_back_record_stop(const char *store)
{
	const char *sent;
	Placed placed;

	for (unsigned target = TO_DUMP; target <= TO_LOG; target++) {
		KV_TRY(read_placed(store, target, &placed));
		placed.changed = stopped_change_time_of(path_of(target));
		if (placed.sum != NULL)
			KV_TRY(write_placed(store, target, placed));
	}
	/* No download is under way any more, so put_back_adopt_download() must not match this checksum. */
	KV_TRY(marker_read(store, MARKER_SENT, &sent));
	return sent[0] != '\0' ? marker_write(store, MARKER_SENT, text_of(STOPPED "%s", sent)) : ST_OK;
}

/*
 * Returns whether a command such as chown -R has reached the data directory since kvd last changed its entries. Such a
 * command explains a new ctime of the files beside it. Containers run one at each start.
 */
static bool
has_new_attributes(const char *store)
{
	struct stat folder;

	return stat(store, &folder) == 0 && (folder.st_ctim.tv_sec != folder.st_mtim.tv_sec ||
										 folder.st_ctim.tv_nsec != folder.st_mtim.tv_nsec);
}

Status
put_back_find(const char *store, unsigned target, const char *files, bool *is_back)
{
	const char *path = path_of(target), *sum = redis_files_sum(files, path);
	Placed placed;

	*is_back = false;
	KV_TRY(read_placed(store, target, &placed));
	/* In a copy of the whole volume, all inodes are new. */
	if (sum == NULL || placed.sum == NULL || strcmp(placed.sum, sum) != 0 ||
		strcmp(placed.store, identity_of(marker_path(store, MARKER_MADE))) != 0)
		return ST_OK;
	*is_back = strcmp(placed.file, identity_of(path)) != 0 ||
			   (begins_with(placed.changed, STOPPED) &&
				strcmp(placed.changed, stopped_change_time_of(path)) != 0 && !has_new_attributes(store));
	return ST_OK;
}

/* ---- redis-cli --rdb onto the server's own dump */

Status
put_back_record_download(const char *store, const char *path)
{
	const char *sum;

	KV_TRY(file_sum(path, &sum));
	/* The marker's time is that of the download, so an unchanged one has to be written, too. */
	KV_TRY(marker_remove(store, MARKER_SENT));
	return sum != NULL ? marker_write(store, MARKER_SENT, sum) : ST_OK;
}

Status
put_back_is_download(const char *store, const char *sum, bool *is_download)
{
	const char *sent;

	KV_TRY(marker_read(store, MARKER_SENT, &sent));
	*is_download = strcmp(sent, sum) == 0 || strcmp(sent, text_of(STOPPED "%s", sum)) == 0;
	return ST_OK;
}

/* Only a file that appears soon after SYNC is a download. The same bytes at a later time are a restored backup. */
Status
put_back_adopt_download(const char *store)
{
	const char *name = options.dump_name.text, *sent, *sum, *known;
	struct stat marker, file;

	if (stat(marker_path(store, MARKER_SENT), &marker) != 0 || stat(name, &file) != 0 ||
		!S_ISREG(file.st_mode) || file.st_ctime < marker.st_mtime ||
		file.st_ctime > marker.st_mtime + DOWNLOAD_S + (time_t) (file.st_size / (off_t) DOWNLOAD_BYTES_PER_S))
		return ST_OK;
	KV_TRY(marker_read(store, MARKER_SENT, &sent));
	KV_TRY(file_sum(name, &sum));
	if (sum == NULL || strcmp(sum, sent) != 0)
		return ST_OK;
	KV_TRY(put_back_record(store, TO_DUMP, sum));
	KV_TRY(marker_read(store, MARKER_KNOWN_FILES, &known));
	KV_TRY(marker_write(store, MARKER_KNOWN_FILES,
						text_of("%s%s %s\n", redis_files_without(known, name), sum, name)));
	return marker_remove(store, MARKER_SENT);
}
