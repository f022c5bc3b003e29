/*
 * dump_stamp.c - tells whether somebody has touched or put back an RDB dump that kvd wrote.
 *
 * Users of Redis restore a backup by copying it over dump.rdb and restarting. kvd-redis-server normally notices that
 * by the checksum. But the backup may be kvd's own latest dump, put back to undo the writes since then. So a *stamp*,
 * a small file in the data directory (the *store*), records the inode and the times of the dump as kvd left it.
 *
 * chown, or a copy of the whole volume, changes these too, so they are only hints. They never make a start fail, and a
 * dump or a store that is replaced because of them is kept under another name.
 */
#include <stdlib.h>
#include <sys/stat.h>

#include "launcher.h"
#include "port/fs.h"

#define MARK_PLACED "placed"
#define MARK_SENT "sent"
#define UNKNOWN "-"
/* A client on this machine has written its downloaded dump within this many seconds, plus the time for its size. */
#define DOWNLOAD_S 5
#define DOWNLOAD_BYTES_PER_S (5 * MB)

typedef struct Stamp {
	const char *sum, *file, *changed, *store;
} Stamp;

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
 * Returns the current inode and times of the dump. The data directory is identified by its file MARK_MADE, which is
 * never rewritten, so only a copy of the directory has another one.
 */
static Stamp
present_stamp(const char *store, const char *sum)
{
	return (Stamp){ sum, identity_of(options.dump_name.text), change_time_of(options.dump_name.text),
					identity_of(mark_path(store, MARK_MADE)) };
}

/* Reads the recorded inode and times of the dump with this checksum. A dump without a record counts as touched. */
static Status
read_stamp(const char *store, const char *sum, Stamp *s)
{
	const char *text;

	KV_TRY(mark_read(store, MARK_PLACED, &text));
	if (!redis_files_next(&text, &s->sum, &s->file) || !redis_files_next(&text, &s->changed, &s->store) ||
		strcmp(s->sum, sum) != 0) {
		*s = present_stamp(store, sum);
		s->changed = UNKNOWN;
	}
	return ST_OK;
}

static Status
write_stamp(const char *store, Stamp s)
{
	return mark_write(store, MARK_PLACED, text_of("%s %s\n%s %s\n", s.sum, s.file, s.changed, s.store));
}

Status
dump_stamp_note(const char *store, const char *sum)
{
	return write_stamp(store, present_stamp(store, sum));
}

Status
dump_stamp_compare(const char *store, const char *sum, DumpFate *fate)
{
	Stamp noted, now = present_stamp(store, sum);

	KV_TRY(read_stamp(store, sum, &noted));
	if (strcmp(noted.file, now.file) != 0)
		*fate = strcmp(noted.store, now.store) == 0 ? DUMP_IS_BACK : DUMP_COPIED;
	else if (strcmp(noted.changed, "copied") == 0)
		*fate = DUMP_COPIED;
	else
		*fate = strcmp(noted.changed, now.changed) == 0 ? DUMP_UNTOUCHED : DUMP_TOUCHED;
	return ST_OK;
}

Status
dump_stamp_note_start(const char *store, const char *sum, bool is_current)
{
	Stamp now = present_stamp(store, sum);
	DumpFate fate;

	if (sum == NULL)
		return ST_OK;
	KV_TRY(dump_stamp_compare(store, sum, &fate));
	if (!is_current && fate != DUMP_UNTOUCHED)
		now.changed = fate == DUMP_TOUCHED ? UNKNOWN : "copied";
	return write_stamp(store, now);
}

/* ---- a dump beside the append-only files of a store that is gone, so this stamp lies outside the store */

static const char *
log_stamp_path(const char *store)
{
	return text_of("%s.written", store);
}

Status
dump_stamp_note_log(const char *store, const char *base)
{
	const char *text = text_of("%s %s %s\n", identity_of(base), change_time_of(base),
							   change_time_of(options.dump_name.text));

	return fs_replace_file(log_stamp_path(store), text, strlen(text));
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
dump_stamp_follows_log(const char *store, const char *base, bool is_covered, bool *follows)
{
	const char *noted, *same = text_of("%s ", identity_of(base));
	const char *untouched = text_of("%s%s ", same, change_time_of(base));

	KV_TRY(read_text(log_stamp_path(store), &noted));
	if (is_covered && !was_written_after(options.dump_name.text, log_stamp_path(store)))
		*follows = begins_with(noted, untouched) &&
				   strcmp(noted, text_of("%s%s\n", untouched, change_time_of(options.dump_name.text))) != 0;
	else
		*follows = begins_with(noted, same);
	return ST_OK;
}

/* ---- redis-cli --rdb onto the server's own dump */

Status
dump_stamp_note_download(const char *store, const char *path)
{
	const char *sum;

	KV_TRY(file_sum(path, &sum));
	KV_TRY(dump_stamp_forget_download(store));
	return sum != NULL ? mark_write(store, MARK_SENT, sum) : ST_OK;
}

Status
dump_stamp_forget_download(const char *store)
{
	return mark_remove(store, MARK_SENT);
}

/* Only a file that appears soon after SYNC is a download. The same bytes at a later time are a restored backup. */
Status
dump_stamp_adopt_download(const char *store)
{
	const char *name = options.dump_name.text, *sent, *sum, *known;
	struct stat mark, file;
	Stamp now;

	if (stat(mark_path(store, MARK_SENT), &mark) != 0 || stat(name, &file) != 0 || !S_ISREG(file.st_mode) ||
		file.st_ctime < mark.st_mtime ||
		file.st_ctime > mark.st_mtime + DOWNLOAD_S + (time_t) (file.st_size / (off_t) DOWNLOAD_BYTES_PER_S))
		return ST_OK;
	KV_TRY(mark_read(store, MARK_SENT, &sent));
	KV_TRY(file_sum(name, &sum));
	if (sum == NULL || strcmp(sum, sent) != 0)
		return ST_OK;
	now = present_stamp(store, sum);
	now.changed = UNKNOWN;
	KV_TRY(write_stamp(store, now));
	KV_TRY(mark_read(store, MARK_KNOWN_FILES, &known));
	KV_TRY(mark_write(store, MARK_KNOWN_FILES,
					  text_of("%s%s %s\n", redis_files_without(known, name), sum, name)));
	return dump_stamp_forget_download(store);
}
