/*
 * dump_file.c - the dump in Redis' dir: whose it is, whether it is current, and how a new one takes its place.
 *
 * Invariants:
 * 1. The name always leads to a whole dump, and MARK_KNOWN_FILES has that dump, wherever a kill interrupts.
 * 2. Only a file that kvd has written is ever replaced. Any other one gets a second name first.
 * 3. A dump that somebody has put back stops the next start, unless a client has asked for a new one since.
 *
 * Other contents show in the checksum. But the newest dump may be put back, too, to undo the writes since. That shows
 * only in its inode and its times, which also change when the whole volume is copied or gets another owner. So they
 * count only while those of MARK_MADE, which is never written again, are the same as before. They count only at a
 * start, because a backup script may compress and restore the file meanwhile. Nor do they count for the dump that
 * version 0.4 has imported: that started whatever a script had done to the file, and the file stays old for good.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "launcher.h"
#include "port/fs.h"

#define MARK_STAMP "dump"
#define MARK_STOPPED                                                                                         \
	"stopped" /* a line each: fingerprint(), whether the dump was current, and metadata_of() */
#define SUM_MAX 31
#define NO_DUMP "none"

typedef struct Identity {
	uint64_t inode;
	int64_t written_ns;
} Identity;

/* The dump as the launcher has last seen it. */
typedef struct Stamp {
	char sum[SUM_MAX + 1]; /* empty: there is no stamp */
	bool is_kvds;
	Identity dump, witness;
} Stamp;

static bool was_current;

/* All zeros: there is no such file. */
static Identity
identity_of(const char *path)
{
	struct stat file;

	if (stat(path, &file) != 0)
		return (Identity){ 0 };
	return (Identity){ (uint64_t) file.st_ino,
					   (int64_t) file.st_mtim.tv_sec * 1000000000 + file.st_mtim.tv_nsec };
}

static Status
read_stamp(const char *store, Stamp *s)
{
	const char *text;
	char *at;
	int len;

	*s = (Stamp){ 0 };
	KV_TRY(mark_read(store, MARK_STAMP, &text));
	len = (int) strcspn(text, " ");
	(void) snprintf(s->sum, sizeof s->sum, "%.*s", len, text);
	s->is_kvds = strtol(text + len, &at, 10) != 0;
	s->dump.inode = strtoull(at, &at, 10);
	s->dump.written_ns = strtoll(at, &at, 10);
	s->witness.inode = strtoull(at, &at, 10);
	s->witness.written_ns = strtoll(at, &at, 10);
	return ST_OK;
}

static Status
write_stamp(const char *store, const char *sum, bool is_kvds)
{
	Identity dump = identity_of(options.dump_name.text), witness = identity_of(mark_path(store, MARK_MADE));

	return mark_write(store, MARK_STAMP,
					  text_of("%s %d %" PRIu64 " %" PRId64 " %" PRIu64 " %" PRId64 "\n", sum, is_kvds,
							  dump.inode, dump.written_ns, witness.inode, witness.written_ns));
}

/* A copy that is written over the file has a later time, and one that is renamed to it has another inode. */
static bool
was_written_again(const char *store, const Stamp *s)
{
	Identity dump = identity_of(options.dump_name.text), witness = identity_of(mark_path(store, MARK_MADE));

	return witness.inode == s->witness.inode && witness.written_ns == s->witness.written_ns &&
		   (dump.inode != s->dump.inode || dump.written_ns > s->dump.written_ns);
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

/* All that `cp -p` keeps when it writes over the dump, and apart from that the one time that it cannot keep. */
static const char *
metadata_of(const char *store, const char **changed)
{
	struct stat dump = { 0 }, witness = { 0 };

	(void) stat(options.dump_name.text, &dump); /* a missing file has zeros */
	(void) stat(mark_path(store, MARK_MADE), &witness);
	*changed = text_of("%lld.%ld\n", (long long) dump.st_ctim.tv_sec, dump.st_ctim.tv_nsec);
	return text_of("%lld.%ld %o %ld %ld %ld %lld.%ld ", (long long) dump.st_mtim.tv_sec, dump.st_mtim.tv_nsec,
				   (unsigned) dump.st_mode, (long) dump.st_uid, (long) dump.st_gid, (long) dump.st_nlink,
				   (long long) witness.st_ctim.tv_sec, witness.st_ctim.tv_nsec);
}

/* Any earlier dump by this name is unknown from now on, so it is noticed when it comes back. */
static Status
remember_only(const char *store, const char *sum, bool is_kvds)
{
	const char *name = options.dump_name.text, *known;

	KV_TRY(write_stamp(store, sum, is_kvds));
	KV_TRY(mark_read(store, MARK_KNOWN_FILES, &known));
	return mark_write(store, MARK_KNOWN_FILES,
					  text_of("%s%s %s\n", redis_files_without(known, name), sum, name));
}

/* ---- at a start and after a stop */

Status
dump_file_check(const char *store, const char *list, bool is_fresh)
{
	const char *name = options.dump_name.text, *sum = redis_files_sum(list, name), *noted, *now, *changed;
	const char *metadata = metadata_of(store, &changed);
	bool is_stamped, is_old, was_copied_over;
	Stamp stamp;

	KV_TRY(mark_read(store, MARK_STOPPED, &noted));
	KV_TRY(fingerprint(store, sum, &now));
	was_current = is_fresh || begins_with(noted, text_of("%scurrent\n", now));
	if (sum == NULL)
		return ST_OK;
	KV_TRY(read_stamp(store, &stamp));
	is_stamped = strcmp(stamp.sum, sum) == 0;
	KV_TRY(store_is_old(store, &is_old));
	now = text_of("%sold\n%s", now, metadata);
	was_copied_over = begins_with(noted, now) && strcmp(noted + strlen(now), changed) != 0;
	if (!was_current && is_stamped && (stamp.is_kvds || !is_old) &&
		(was_copied_over || was_written_again(store, &stamp)))
		return status_fail(
			ST_USAGE,
			"%s has been put back, but %s has later writes. To go back to the dump, move %s away. To "
			"keep those writes, move the dump away",
			name, absolute_path(store), store);
	if (!was_current)
		log_line("%s may lack writes that kvd has. To go back to that dump, stop the server and move %s away",
				 name, store);
	if (remember_only(store, sum, is_stamped && stamp.is_kvds) != ST_OK) /* the disk may be full */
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
	return identity_of(options.dump_name.text).written_ns / 1000000000;
}

Status
dump_file_note_stop(const char *store, bool is_current)
{
	bool exists = fs_is_file(options.dump_name.text);
	const char *text, *changed, *metadata = metadata_of(store, &changed);
	Stamp stamp;

	KV_TRY(read_stamp(store, &stamp));
	KV_TRY(fingerprint(store, exists ? stamp.sum : NULL, &text));
	return mark_write(store, MARK_STOPPED,
					  text_of("%s%s\n%s%s", text, is_current ? "current" : "old", metadata, changed));
}

/* ---- a new dump */

typedef enum Occupant { NOBODY, OWN_DUMP, IMPORTED_DUMP, PUT_BACK } Occupant;

/* A large file is only read if it may have changed. */
static Status
find_occupant(const char *store, Occupant *who)
{
	const char *name = options.dump_name.text, *sum;
	Identity now;
	Stamp stamp;

	*who = NOBODY;
	if (!fs_is_file(name))
		return ST_OK;
	*who = PUT_BACK;
	KV_TRY(read_stamp(store, &stamp));
	now = identity_of(name);
	if (now.inode != stamp.dump.inode || now.written_ns != stamp.dump.written_ns) {
		KV_TRY(file_sum(name, &sum));
		if (sum == NULL || strcmp(sum, stamp.sum) != 0)
			return ST_OK;
	}
	*who = stamp.is_kvds ? OWN_DUMP : IMPORTED_DUMP;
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

	return check_occupant(store, is_requested, &who);
}

/* Without hard links, as on exFAT, the name is missing until the next rename. A copy could fill the disk. */
static Status
keep_under_another_name(void)
{
	const char *name = options.dump_name.text, *kept = text_of("%s.before-kvd", name);

	for (int n = 2; access(kept, F_OK) == 0; n++) {
		if (identity_of(kept).inode == identity_of(name).inode) /* a job was killed after this step */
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
