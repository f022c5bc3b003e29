/*
 * dump_identity.c - tells whether an operator or a script has touched or put back an RDB dump that kvd wrote.
 *
 * Users of Redis restore a backup by copying it over dump.rdb and restarting. kvd-redis-server normally notices that
 * by the checksum. But the backup may be kvd's own latest dump, put back to undo the writes since then. So a *marker*,
 * a small file in the data directory (the *store*), records the inode and the times of the dump as kvd left it.
 *
 * chown, or a copy of the whole volume, changes these too, so they are only hints. They never make a start fail, and a
 * dump or a store that is replaced because of them is kept under another name.
 */
#include <stdlib.h>
#include <sys/stat.h>

#include "launcher.h"
#include "port/fs.h"

#define MARKER_PLACED "placed"
#define MARKER_SENT "sent"
#define UNKNOWN "-"
/* A client on this machine has written its downloaded dump within this many seconds, plus the time for its size. */
#define DOWNLOAD_S 5
#define DOWNLOAD_BYTES_PER_S (5 * MB)

typedef struct FileIdentity {
	const char *sum, *file, *changed, *store;
} FileIdentity;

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
change_time_of(const char *path)
{
	struct stat file;

	if (stat(path, &file) != 0)
		return UNKNOWN;
	return text_of("%jd.%ld", (intmax_t) file.st_ctim.tv_sec, file.st_ctim.tv_nsec);
}

/*
 * Returns the current inode and times of the dump. The data directory is identified by its file MARKER_MADE, which is
 * never rewritten, so only a copy of the directory has another one.
 */
static FileIdentity
present_identity(const char *store, const char *sum)
{
	return (FileIdentity){ sum, identity_of(options.dump_name.text), change_time_of(options.dump_name.text),
						   identity_of(marker_path(store, MARKER_MADE)) };
}

/* Reads the recorded inode and times of the dump with this checksum. A dump without a record counts as touched. */
static Status
read_identity(const char *store, const char *sum, FileIdentity *s)
{
	const char *text;

	KV_TRY(marker_read(store, MARKER_PLACED, &text));
	if (!redis_files_next(&text, &s->sum, &s->file) || !redis_files_next(&text, &s->changed, &s->store) ||
		strcmp(s->sum, sum) != 0) {
		*s = present_identity(store, sum);
		s->changed = UNKNOWN;
	}
	return ST_OK;
}

static Status
write_identity(const char *store, FileIdentity s)
{
	return marker_write(store, MARKER_PLACED, text_of("%s %s\n%s %s\n", s.sum, s.file, s.changed, s.store));
}

Status
dump_identity_record(const char *store, const char *sum)
{
	return write_identity(store, present_identity(store, sum));
}

Status
dump_identity_compare(const char *store, const char *sum, DumpFate *fate)
{
	FileIdentity recorded, now = present_identity(store, sum);

	KV_TRY(read_identity(store, sum, &recorded));
	if (strcmp(recorded.file, now.file) != 0)
		*fate = strcmp(recorded.store, now.store) == 0 ? DUMP_IS_BACK : DUMP_COPIED;
	else if (strcmp(recorded.changed, "copied") == 0)
		*fate = DUMP_COPIED;
	else
		*fate = strcmp(recorded.changed, now.changed) == 0 ? DUMP_UNTOUCHED : DUMP_TOUCHED;
	return ST_OK;
}

Status
dump_identity_record_start(const char *store, const char *sum, bool is_current)
{
	FileIdentity now = present_identity(store, sum);
	DumpFate fate;

	if (sum == NULL)
		return ST_OK;
	KV_TRY(dump_identity_compare(store, sum, &fate));
	if (!is_current && fate != DUMP_UNTOUCHED)
		now.changed = fate == DUMP_TOUCHED ? UNKNOWN : "copied";
	return write_identity(store, now);
}

/* ---- a dump beside the append-only files of a store that is gone, so this marker lies outside the store */

static const char *
log_identity_path(const char *store)
{
	return text_of("%s.written", store);
}

Status
dump_identity_record_log(const char *store, const char *base)
{
	const char *text = text_of("%s %s %s\n", identity_of(base), change_time_of(base),
							   change_time_of(options.dump_name.text));

	return fs_replace_file(log_identity_path(store), text, strlen(text));
}

static bool
was_written_after(const char *path, const char *other)
{
	struct stat a, b;

	return stat(path, &a) == 0 && stat(other, &b) == 0 &&
		   (a.st_mtim.tv_sec != b.st_mtim.tv_sec ? a.st_mtim.tv_sec > b.st_mtim.tv_sec
												 : a.st_mtim.tv_nsec > b.st_mtim.tv_nsec);
}

/*
 * If the append-only files cover the dump, only the times tell a dump that was put back from a restore of both. A chown
 * -R changes all ctimes, but a rewritten dump still has a newer mtime.
 */
Status
dump_identity_follows_log(const char *store, const char *base, bool is_covered, bool *follows)
{
	const char *recorded, *same = text_of("%s ", identity_of(base));
	const char *untouched = text_of("%s%s ", same, change_time_of(base));

	KV_TRY(read_text(log_identity_path(store), &recorded));
	if (is_covered && !was_written_after(options.dump_name.text, log_identity_path(store)))
		*follows =
			begins_with(recorded, untouched) &&
			strcmp(recorded, text_of("%s%s\n", untouched, change_time_of(options.dump_name.text))) != 0;
	else
		*follows = begins_with(recorded, same);
	return ST_OK;
}

/* ---- redis-cli --rdb onto the server's own dump */

Status
dump_identity_record_download(const char *store, const char *path)
{
	const char *sum;

	KV_TRY(file_sum(path, &sum));
	KV_TRY(dump_identity_forget_download(store));
	return sum != NULL ? marker_write(store, MARKER_SENT, sum) : ST_OK;
}

Status
dump_identity_forget_download(const char *store)
{
	return marker_remove(store, MARKER_SENT);
}

/* Only a file that appears soon after SYNC is a download. The same bytes at a later time are a restored backup. */
Status
dump_identity_adopt_download(const char *store)
{
	const char *name = options.dump_name.text, *sent, *sum, *known;
	struct stat marker, file;
	FileIdentity now;

	if (stat(marker_path(store, MARKER_SENT), &marker) != 0 || stat(name, &file) != 0 ||
		!S_ISREG(file.st_mode) || file.st_ctime < marker.st_mtime ||
		file.st_ctime > marker.st_mtime + DOWNLOAD_S + (time_t) (file.st_size / (off_t) DOWNLOAD_BYTES_PER_S))
		return ST_OK;
	KV_TRY(marker_read(store, MARKER_SENT, &sent));
	KV_TRY(file_sum(name, &sum));
	if (sum == NULL || strcmp(sum, sent) != 0)
		return ST_OK;
	now = present_identity(store, sum);
	now.changed = UNKNOWN;
	KV_TRY(write_identity(store, now));
	KV_TRY(marker_read(store, MARKER_KNOWN_FILES, &known));
	KV_TRY(marker_write(store, MARKER_KNOWN_FILES,
						text_of("%s%s %s\n", redis_files_without(known, name), sum, name)));
	return dump_identity_forget_download(store);
}
