/*
 * dump_file.c - the dump in Redis' dir: whose it is, whether it is current, and how a new one takes its place.
 *
 * Invariants:
 * 1. The name always leads to a whole dump, and MARK_KNOWN_FILES has that dump, wherever a kill interrupts.
 * 2. Only a file that kvd has written is ever replaced. Any other one gets a second name first.
 * 3. A dump with other contents than the last one stops the next start, unless a client has asked for a new one since.
 *
 * Only the contents tell whose a dump is. Scripts copy it, compress it and change its owner, so its inode and its
 * times prove nothing.
 */
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "launcher.h"
#include "port/fs.h"

#define MARK_STAMP "dump"
#define MARK_STOPPED "stopped" /* a line each: fingerprint(), and whether the dump was current */
#define SUM_MAX 31
#define READS_MAX 5
#define NO_DUMP "none"

/* The dump as the launcher has last seen it. */
typedef struct Stamp {
	char sum[SUM_MAX + 1]; /* empty: there is no stamp */
	bool is_kvds;
} Stamp;

static bool was_current;

/* All zeros: there is no such file. */
static struct stat
stat_of(const char *path)
{
	struct stat file;

	return stat(path, &file) == 0 ? file : (struct stat){ 0 };
}

/* Version 0.5 has written further numbers, which are ignored. */
static Status
read_stamp(const char *store, Stamp *s)
{
	const char *text;
	int len;

	*s = (Stamp){ 0 };
	KV_TRY(mark_read(store, MARK_STAMP, &text));
	len = (int) strcspn(text, " ");
	(void) snprintf(s->sum, sizeof s->sum, "%.*s", len, text);
	s->is_kvds = strtol(text + len, NULL, 10) != 0;
	return ST_OK;
}

/* The log's durable mark moves with each start of a server and with each write, also without the launcher. */
static Status
fingerprint(const char *store, const char *dump_sum, const char **text)
{
	const char *log_sum;

	KV_TRY(file_sum(text_of("%s/wal/mark", store), &log_sum));
	*text = text_of("%s %s\n", log_sum != NULL ? log_sum : "", dump_sum != NULL ? dump_sum : NO_DUMP);
	return ST_OK;
}

/* Any earlier dump by this name is unknown from now on, so it is noticed when it comes back. */
static Status
remember_only(const char *store, const char *sum, bool is_kvds)
{
	const char *name = options.dump_name.text, *known;

	KV_TRY(mark_write(store, MARK_STAMP, text_of("%s %d\n", sum, is_kvds)));
	KV_TRY(mark_read(store, MARK_KNOWN_FILES, &known));
	return mark_write(store, MARK_KNOWN_FILES,
					  text_of("%s%s %s\n", redis_files_without(known, name), sum, name));
}

/* ---- at a start and after a stop */

Status
dump_file_check(const char *store, const char *list, bool is_fresh)
{
	const char *name = options.dump_name.text, *sum = redis_files_sum(list, name), *noted, *now;
	bool is_kvds;
	Stamp stamp;

	KV_TRY(mark_read(store, MARK_STOPPED, &noted));
	KV_TRY(fingerprint(store, sum, &now));
	was_current = is_fresh || begins_with(noted, text_of("%scurrent\n", now));
	if (sum == NULL)
		return ST_OK;
	KV_TRY(read_stamp(store, &stamp));
	is_kvds = stamp.is_kvds && strcmp(stamp.sum, sum) == 0;
	if (!was_current)
		log_line("%s may lack writes that kvd has. To go back to that dump, stop the server and move %s away",
				 name, store);
	if (remember_only(store, sum, is_kvds) != ST_OK) /* the disk may be full */
		log_line("%s", status_detail());
	return ST_OK;
}

bool
dump_file_was_current(void)
{
	return was_current;
}

int64_t
dump_file_time(void)
{
	return stat_of(options.dump_name.text).st_mtime;
}

Status
dump_file_note_stop(const char *store, bool is_current)
{
	bool exists = fs_is_file(options.dump_name.text);
	const char *text;
	Stamp stamp;

	KV_TRY(read_stamp(store, &stamp));
	KV_TRY(fingerprint(store, exists ? stamp.sum : NULL, &text));
	return mark_write(store, MARK_STOPPED, text_of("%s%s\n", text, is_current ? "current" : "old"));
}

/* ---- a new dump */

typedef enum Occupant { NOBODY, OWN_DUMP, IMPORTED_DUMP, PUT_BACK } Occupant;

/* Reading a large dump takes time, in which somebody may put another one there. */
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

static Status
find_occupant(const char *store, Occupant *who)
{
	const char *name = options.dump_name.text, *sum;
	Stamp stamp;

	*who = NOBODY;
	if (!fs_is_file(name))
		return ST_OK;
	KV_TRY(read_stamp(store, &stamp));
	KV_TRY(present_sum(name, &sum));
	if (sum != NULL)
		*who = strcmp(sum, stamp.sum) != 0 ? PUT_BACK : stamp.is_kvds ? OWN_DUMP : IMPORTED_DUMP;
	return ST_OK;
}

static Status
check_occupant(const char *store, bool is_requested, Occupant *who)
{
	if (options.dump_name.text[0] == '\0')
		return status_fail(ST_USAGE, "dbfilename is empty");
	KV_TRY(find_occupant(store, who));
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

	if (is_requested && options.dump_name.text[0] != '\0') /* any file may be replaced, so none is read */
		return ST_OK;
	return check_occupant(store, is_requested, &who);
}

/* Without hard links, as on exFAT, the name is missing until the next rename. A copy could fill the disk. */
static Status
keep_under_another_name(void)
{
	const char *name = options.dump_name.text, *kept = text_of("%s.before-kvd", name);

	for (int n = 2; access(kept, F_OK) == 0; n++) {
		if (stat_of(kept).st_ino == stat_of(name).st_ino) /* a job was killed after this step */
			return ST_OK;
		kept = text_of("%s.before-kvd.%d", name, n);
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

	KV_TRY(file_sum(path, &sum));
	if (sum == NULL)
		return status_fail(ST_NOT_FOUND, "somebody has removed %s", path);
	KV_TRY(mark_read(store, MARK_KNOWN_FILES, &known));
	KV_TRY(mark_write(store, MARK_KNOWN_FILES, text_of("%s%s %s\n", known, sum, name)));
	KV_TRY(check_occupant(store, is_requested, &who));
	KV_TRY(mark_write(store, LAUNCHER_MARK_DUMPED, ""));
	if (who == IMPORTED_DUMP || who == PUT_BACK)
		KV_TRY(keep_under_another_name());
	KV_TRY(fs_rename(path, name));
	KV_TRY(fs_sync_dir("."));
	return remember_only(store, sum, true);
}
