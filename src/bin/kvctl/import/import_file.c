/*
 * import_file.c - kvctl import: an RDB file, an append-only file, or the folder that holds the parts of one.
 *
 * Each of these files of Redis has a snapshot, or commands, or a snapshot and the commands after it. They are read
 * twice. The first pass only checks, so a file that is damaged or exceeds kvd's limits leaves kvd unchanged.
 *
 * A pipe cannot be read twice, and normally gets no such check. But if it has commands, it is first copied to a
 * temporary file: only a first pass can tell whether they are whole, and whether expired keys would replace live ones.
 */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/timepoint.h"
#include "import_replay.h"
#include "port/clock.h"
#include "port/fs.h"

#define READ_BYTES ((size_t) 256 << 10)
#define MAGIC_BYTES 6
/* The properties at the start of a snapshot end within this number of bytes. */
#define HEADER_BYTES 512
#define MANIFEST_BYTES_MAX ((size_t) 1 << 20)
/* Without a terminal, a snapshot younger than this gets no warning about its age: a script has just made it. */
#define FRESH_S 10

typedef struct Part {
	int fd;
	/* The name of the file in its folder. It is empty if the user has named this file directly. */
	char name[FS_PATH_MAX];
} Part;

typedef struct Files {
	Import *import;
	const char *path;
	/* The files to read, in the order of their writes. All are opened at the start, because Redis may remove them. */
	ARRAY_OF(Part) parts;
	/* The total size of the parts, in bytes. */
	uint64_t size;
	/* True if all parts can be read twice, which allows a first pass that only checks. */
	bool rereadable;
	bool has_commands;
	Replay replay;
	/* The remaining fields describe the part that is being read. */
	int fd;
	Buf in;
	/* The offset of the first unread byte in `in`. */
	size_t at;
	/* The number of bytes of this part that have been read into `in` so far. */
	uint64_t bytes;
	bool ended;
} Files;

static bool
ends_with(const char *text, const char *end)
{
	return strlen(text) >= strlen(end) && strcmp(text + strlen(text) - strlen(end), end) == 0;
}

/* ---- which files */

static Status
add_part(Files *f, int fd, const char *name, bool first)
{
	Part part = { .fd = fd }, *all;
	struct stat info;
	Status st = buf_reserve(&f->parts.buf, sizeof part);

	if (st != ST_OK) {
		(void) close(fd);
		return st;
	}
	(void) snprintf(part.name, sizeof part.name, "%s", name);
	all = f->parts.items;
	if (first)
		memmove(all + 1, all, f->parts.buf.len);
	all[first ? 0 : f->parts.buf.len / sizeof part] = part;
	f->parts.buf.len += sizeof part;
	if (fstat(fd, &info) == 0 && S_ISREG(info.st_mode))
		f->size += (uint64_t) info.st_size;
	else
		f->rereadable = false;
	return ST_OK;
}

/*
 * Opens the file of one line of a manifest, such as "file NAME seq 1 type b". The type is b for the base, i for
 * commands, and h for a file that is no longer needed.
 */
static Status
add_listed_part(Files *f, const char *folder, const Words *w)
{
	const char *name = NULL, *type = "";
	char path[CTL_PATH_MAX];
	int fd;

	for (size_t i = 0; i + 1 < w->n; i += 2) {
		if (strcmp(w->word[i].data, "file") == 0)
			name = w->word[i + 1].data;
		if (strcmp(w->word[i].data, "type") == 0)
			type = w->word[i + 1].data;
	}
	if (w->n == 0 || strcmp(type, "h") == 0)
		return ST_OK;
	if (name == NULL || strchr(name, '/') != NULL || (strcmp(type, "b") != 0 && strcmp(type, "i") != 0))
		return status_fail(ST_CORRUPT, "a line of the manifest is damaged");
	(void) snprintf(path, sizeof path, "%.3000s/%.1000s", folder, name);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return status_fail_errno(ST_USAGE, "cannot open \"%s\", which the manifest lists", name);
	return add_part(f, fd, name, type[0] == 'b');
}

static Status
read_manifest(Files *f, const char *folder, const char *path)
{
	char *text, *rest = NULL;
	size_t len;
	Status st = ST_OK;

	if (fs_read_file(path, MANIFEST_BYTES_MAX, &text, &len) != ST_OK)
		return ST_USAGE;
	for (char *line = strtok_r(text, "\r\n", &rest); st == ST_OK && line != NULL;
		 line = strtok_r(NULL, "\r\n", &rest)) {
		Words w = { 0 };

		st = words_split(&w, line, strlen(line));
		if (st == ST_OK)
			st = add_listed_part(f, folder, &w);
		words_free(&w);
	}
	free(text);
	return st != ST_OK || f->parts.buf.len > 0 ? st : status_fail(ST_CORRUPT, "the manifest lists no file");
}

/* An FsListFn that copies the name of the folder's manifest to `found`. Returns USAGE at a second manifest. */
static Status
find_manifest(void *found, const char *name)
{
	if (!ends_with(name, ".manifest") || strncmp(name, "temp-", strlen("temp-")) == 0)
		return ST_OK;
	if (*(char *) found != '\0')
		return status_fail(ST_USAGE, "this folder has several manifests: name one of them");
	(void) snprintf(found, FS_PATH_MAX, "%s", name);
	return ST_OK;
}

static Status
open_folder(Files *f)
{
	char name[FS_PATH_MAX] = "", path[CTL_PATH_MAX];

	if (fs_list(f->path, find_manifest, name) != ST_OK)
		return ST_USAGE;
	if (name[0] == '\0')
		return status_fail(ST_USAGE,
						   "this folder has no manifest of append-only files: name Redis' appendonlydir, "
						   "or a file such as dump.rdb");
	(void) snprintf(path, sizeof path, "%.3000s/%s", f->path, name);
	return read_manifest(f, f->path, path);
}

static Status
open_parts(Files *f)
{
	const char *slash = strrchr(f->path, '/');
	char folder[CTL_PATH_MAX];
	struct stat info;
	int fd;

	f->rereadable = strcmp(f->path, "-") != 0;
	if (stat(f->path, &info) == 0 && S_ISDIR(info.st_mode) && f->rereadable)
		return open_folder(f);
	if (ends_with(f->path, ".manifest")) {
		(void) snprintf(folder, sizeof folder, "%.*s.", slash != NULL ? (int) (slash + 1 - f->path) : 0,
						f->path);
		return read_manifest(f, folder, f->path);
	}
	if (ends_with(f->path, ".incr.aof"))
		return status_fail(ST_USAGE,
						   "it has only the writes after its base file: name the folder that has both");
	fd = f->rereadable ? open(f->path, O_RDONLY | O_CLOEXEC) : fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, 0);
	if (fd < 0)
		return status_fail_errno(ST_USAGE, "%scannot open it",
								 strchr(f->path, ':') != NULL ? "a server is named as redis://HOST:PORT; "
															  : "");
	return add_part(f, fd, "", false);
}

/* ---- bytes */

static Slice
unread(const Files *f)
{
	return f->in.len > f->at ? slice_of(f->in.data + f->at, f->in.len - f->at) : slice_of(NULL, 0);
}

/* Reads from the file until at least `wanted` unread bytes are buffered, or the file ends. */
static Status
read_ahead(Files *f, size_t wanted)
{
	if (f->at > 0)
		memmove(f->in.data, f->in.data + f->at, f->in.len - f->at);
	f->in.len -= f->at;
	f->at = 0;
	while (f->in.len < wanted && !f->ended) {
		ssize_t n;

		if (ctl_interrupted)
			return status_fail(ST_CLOSED, "interrupted");
		KV_TRY(buf_reserve(&f->in, READ_BYTES));
		n = read(f->fd, f->in.data + f->in.len, READ_BYTES);
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return status_fail_errno(ST_USAGE, "cannot read it");
		f->ended = n == 0;
		f->in.len += (size_t) n;
		f->bytes += (size_t) n;
		f->import->bytes += (size_t) n;
	}
	return ST_OK;
}

/* An RdbSource that hands the next bytes of the file to the reader of the snapshot. */
static Status
give_bytes(void *files, Slice *bytes)
{
	Files *f = files;

	KV_TRY(read_ahead(f, 1));
	*bytes = unread(f);
	f->at += bytes->len;
	return ST_OK;
}

/* Reads to the end of the part, so that the writer of a pipe does not fail. */
static Status
drop_rest(Files *f)
{
	while (unread(f).len > 0) {
		f->at = f->in.len;
		KV_TRY(read_ahead(f, 1));
	}
	return ST_OK;
}

static bool
begins_command(Slice s)
{
	return s.len > 0 && (s.data[0] == '*' || s.data[0] == '#');
}

/* ---- the snapshot */

static Status
refuse_compressed(Slice start)
{
	static const char *const programs[][2] = { { "\x1f\x8b", "zcat" },
											   { "\x28\xb5\x2f\xfd", "zstdcat" },
											   { "\xfd\x37zXZ", "xzcat" },
											   { "BZh", "bzcat" } };

	for (size_t i = 0; i < sizeof programs / sizeof *programs; i++)
		if (slice_has_prefix(start, slice_str(programs[i][0])))
			return status_fail(ST_USAGE,
							   "it is compressed: unpack it first, or write %s FILE | kvctl import -",
							   programs[i][1]);
	return ST_OK;
}

static void
tell_age(const Import *m, uint64_t made_s)
{
	uint64_t now_s = clock_wall_ms() / 1000, age_s = now_s > made_s ? now_s - made_s : 0;
	char timepoint[TIMEPOINT_TEXT], age[64];
	static const struct {
		uint64_t seconds;
		const char *name;
	} units[] = { { 86400, "days" }, { 3600, "hours" }, { 60, "minutes" }, { 1, "seconds" } };
	size_t i = 0;

	if (made_s == 0 || made_s > UINT32_MAX || (age_s < FRESH_S && !m->progress.shown))
		return;
	while (units[i].seconds > 1 && age_s < 2 * units[i].seconds)
		i++;
	timepoint_text(made_s * 1000, timepoint);
	(void) snprintf(age, sizeof age, "%" PRIu64 " %s", age_s / units[i].seconds, units[i].name);
	import_warn(m, "this snapshot was saved at %s, %s ago, and lacks all later writes", timepoint, age);
}

/* Refuses the base of an append-only file without the later parts. --yes takes it only if they are not at hand. */
static Status
doubt_base(const Files *f)
{
	if (strcmp(f->path, "-") != 0 && beside_is_manifest(f->path))
		return status_fail(ST_USAGE,
						   "it is only the base of an append-only file, and the later writes are in the "
						   "files beside it: name their folder");
	return import_doubt(f->import,
						"it is only the base of an append-only file: name the folder that also has the "
						"later writes");
}

/* Checks a dump that no commands follow. */
static Status
doubt_dump(const Files *f, const RdbReader *r)
{
	char newer[CTL_PATH_MAX], real[PATH_MAX];

	/* Redis writes on during the import, so only the first pass looks. */
	if (f->import->checked || strcmp(f->path, "-") == 0 || realpath(f->path, real) == NULL ||
		!beside_is_newer_aof(real, r->made_s, newer))
		return ST_OK;
	return import_doubt(f->import, "%s is newer, so this snapshot may lack writes: import that instead",
						newer);
}

/* Returns true if `s` is the marker that ends a snapshot, which redis-cli --rdb leaves in a pipe. */
static bool
is_eof_marker(Slice s)
{
	for (size_t i = 0; i < s.len; i++)
		if (hex_digit((char) s.data[i]) < 0)
			return false;
	return s.len == EOF_MARKER_BYTES;
}

/* True if the bytes begin with the count of a command's words, and with the length of its first word. */
static bool
has_command_header(Slice s)
{
	RedisValue v;

	return slice_has_prefix(s, slice_str("*")) && redis_take(&s, &v) == ST_OK &&
		   slice_has_prefix(s, slice_str("$"));
}

/*
 * Skips what follows a dump, as Redis does, if the user agrees: it may be a second dump. Commands are not skipped,
 * since an append-only file may have any name.
 */
static Status
drop_bytes_after_dump(Files *f)
{
	uint64_t end = f->bytes - unread(f).len;
	Slice rest = unread(f);

	replay_skip_annotations(&rest);
	if (unread(f).len == 0 || has_command_header(rest) ||
		(!f->ended && rest.len < HEADER_BYTES && begins_command(unread(f))))
		return ST_OK;
	KV_TRY(drop_rest(f));
	return import_doubt(f->import, "%" PRIu64 " bytes follow the end of the snapshot, and are left out",
						f->bytes - end);
}

static Status
read_snapshot(Files *f, bool alone)
{
	Import *m = f->import;
	RdbReader r = { .source = give_bytes,
					.arg = f,
					.string_max = IMPORT_STRING_MAX,
					.ignores_checksum = m->tolerance.ignores_checksum };
	Status st = refuse_compressed(unread(f));

	if (st == ST_OK)
		st = import_records(m, &r);
	f->at -= r.bytes.len;
	rdb_reader_free(&r);
	KV_TRY(st);
	KV_TRY(read_ahead(f, READ_BYTES));
	if (is_eof_marker(unread(f)))
		f->at += EOF_MARKER_BYTES;
	if (alone && (ends_with(f->path, ".rdb") || (!r.begins_commands && !ends_with(f->path, ".aof"))))
		KV_TRY(drop_bytes_after_dump(f));
	if (unread(f).len > 0 && !begins_command(unread(f)) && m->tolerance.corrupt_tail == 0)
		return status_fail(
			ST_CORRUPT, "at byte %" PRIu64 ": the snapshot ends, and what follows is no command", r.offset);
	if (unread(f).len > 0 && !f->rereadable && !m->spares)
		return status_fail(
			ST_USAGE, "commands follow the snapshot, which does not announce them: import it from a file");
	if (alone && unread(f).len == 0 && r.is_base)
		KV_TRY(doubt_base(f));
	if (alone && unread(f).len == 0 && !r.begins_commands)
		KV_TRY(doubt_dump(f, &r));
	if (alone && unread(f).len == 0 && (r.is_base || !r.begins_commands))
		tell_age(m, r.made_s);
	return ST_OK;
}

/* ---- the commands */

/*
 * Returns true if another command begins inside an incomplete one. That is a sign of a damaged length, which makes all
 * later commands look like one argument.
 */
static bool
hides_commands(Slice cut)
{
	for (size_t i = 0; i < cut.len; i++) {
		Slice rest = slice_of(cut.data + i, cut.len - i);

		if (slice_has_prefix(rest, slice_str("\r\n")) &&
			has_command_header(slice_of(rest.data + 2, rest.len - 2)))
			return true;
	}
	return false;
}

/* The unread bytes begin with a command or a MULTI that is not whole. Returns what follows its last whole command. */
static Slice
after_whole_commands(const Files *f)
{
	Slice tail = unread(f), rest = tail, whole;

	for (replay_skip_annotations(&rest); has_command_header(rest) && redis_take_whole(&rest, &whole) == ST_OK;
		 replay_skip_annotations(&rest))
		tail = rest;
	return tail;
}

/*
 * Drops a damaged end of the last file, or returns CORRUPT unless it is shorter than --corrupt-tail. A power failure
 * may leave zeros or old blocks there. As in Redis, the size counts from the last whole command, and an open MULTI is
 * left out too.
 */
static Status
drop_corrupt_tail(Files *f, bool last)
{
	uint64_t limit = last ? f->import->tolerance.corrupt_tail : 0;
	uint64_t at = f->bytes - unread(f).len, tail_at = f->bytes - after_whole_commands(f).len;

	if (limit > 0)
		KV_TRY(drop_rest(f));
	if (f->bytes - tail_at >= limit)
		return status_fail(
			ST_CORRUPT, "at byte %" PRIu64 ": a command is damaged; redis-check-aof examines the file", at);
	import_warn(f->import, "%s is damaged at byte %" PRIu64 ", so its last %" PRIu64 " bytes are left out",
				f->path, at, f->bytes - at);
	return replay_send(&f->replay);
}

/*
 * Returns true if an incomplete command ends in zero bytes within the line of a length. Such a line never ends, so the
 * command is damaged and only seems to be truncated.
 */
static bool
has_zeros_in_length(Slice cut)
{
	RedisValue v;

	while (redis_take(&cut, &v) == ST_OK)
		continue;
	return cut.len > 0 && memchr(cut.data, '\n', cut.len) == NULL && cut.data[cut.len - 1] == '\0';
}

/*
 * Checks the unread bytes at the end of a file. A crash of Redis may truncate its last write, which it has not
 * confirmed. Redis would drop that write, but an incomplete copy of the file looks the same, so the user has to
 * agree. Returns CORRUPT for other damage.
 */
static Status
check_end(Files *f, bool last)
{
	const Tolerance *tolerance = &f->import->tolerance;
	Slice cut = after_whole_commands(f);
	uint64_t at = f->bytes - unread(f).len;
	bool in_multi = cut.len < unread(f).len, is_short = cut.len < tolerance->corrupt_tail;

	replay_skip_annotations(&cut);
	if (!in_multi && cut.len == 0)
		return ST_OK;
	if (is_short && has_zeros_in_length(cut))
		return drop_corrupt_tail(f, last);
	if (!last || (!is_short && hides_commands(cut)))
		return status_fail(
			ST_CORRUPT,
			"at byte %" PRIu64
			": a command is incomplete, and others follow it; redis-check-aof examines the file",
			at);
	if (tolerance->refuses_truncated && (in_multi || cut.data[0] != '#'))
		return status_fail(ST_CORRUPT,
						   "at byte %" PRIu64 ": it ends inside %s, and a truncated file is not allowed; "
						   "redis-check-aof --fix removes that end",
						   at, in_multi ? "a MULTI" : "a command");
	return import_doubt(
		f->import,
		"it ends inside %s, so its last %zu bytes are left out. That is right after a crash of "
		"Redis, but a copy that was cut off lacks more",
		in_multi ? "a MULTI" : "a command", unread(f).len);
}

static Status
read_commands(Files *f, bool last)
{
	Import *m = f->import;

	f->has_commands = m->defers = m->spares = true;
	f->replay.database = 0;
	for (;;) {
		Slice rest = unread(f);
		Status st = replay_commands(&f->replay, &rest);

		f->at = f->in.len - rest.len;
		if (st == ST_PROTOCOL && f->replay.malformed)
			return drop_corrupt_tail(f, last);
		KV_TRY(st);
		progress_update(&m->progress, m->keys, m->bytes);
		if (f->ended)
			return check_end(f, last);
		/* Doubling the input avoids parsing a long MULTI again after each read. */
		KV_TRY(read_ahead(f, 2 * rest.len + 1));
	}
}

/* ---- a pipe */

static bool
announces_commands(Slice start)
{
	RdbReader r = { .bytes = start, .string_max = HEADER_BYTES };
	RdbRecord record;

	/* A failure is ignored here, because the import's pass over the file reports any damage. */
	(void) !rdb_read_record(&r, &record);
	rdb_reader_free(&r);
	return r.begins_commands || begins_command(start);
}

static Status
copy_rest(Files *f, int to)
{
	while (unread(f).len > 0) {
		KV_TRY(fs_pwrite(to, unread(f).data, unread(f).len, f->size));
		f->size += unread(f).len;
		f->at = f->in.len;
		KV_TRY(read_ahead(f, 1));
	}
	return ST_OK;
}

/* Copies a pipe that has commands to a temporary file, so that it can be read twice. */
static Status
copy_pipe_with_commands(Files *f, Part *part)
{
	int fd;
	Status st;

	f->fd = part->fd;
	KV_TRY(read_ahead(f, HEADER_BYTES));
	if (!announces_commands(unread(f)))
		return ST_OK;
	KV_TRY(temporary_file(&fd));
	part->fd = fd;
	f->size = 0;
	st = copy_rest(f, fd);
	(void) close(f->fd);
	f->rereadable = true;
	f->import->bytes = 0;
	return st == ST_OK ? st : status_prefix(ST_USAGE, "cannot copy it to $TMPDIR or /tmp");
}

/* ---- the passes */

static Status
read_part(Files *f, const Part *part, bool first, bool last)
{
	bool alone = part->name[0] == '\0';

	if (f->rereadable && lseek(part->fd, 0, SEEK_SET) != 0)
		return status_fail_errno(ST_USAGE, "cannot read it again");
	f->fd = part->fd;
	/* The start of a pipe may have been read already, and must then stay in the buffer. */
	if (f->rereadable || !first) {
		f->in.len = f->at = f->bytes = 0;
		f->ended = false;
	}
	KV_TRY(read_ahead(f, MAGIC_BYTES));
	if (first && !begins_command(unread(f)) && (alone || unread(f).len > 0))
		KV_TRY(read_snapshot(f, alone));
	else if (alone && ends_with(f->path, ".base.aof"))
		KV_TRY(doubt_base(f));
	return unread(f).len > 0 ? read_commands(f, last) : ST_OK;
}

static Status
pass_over_parts(Files *f, const char *verb)
{
	Import *m = f->import;
	const Part *part = f->parts.items;
	size_t n = ARRAY_COUNT(f->parts);

	progress_start(&m->progress, m->progress.shown, f->size, verb);
	m->progress.unit = "key";
	for (size_t i = 0; i < n; i++) {
		Status st = read_part(f, &part[i], i == 0, i + 1 == n);

		if (st != ST_OK)
			return part[i].name[0] != '\0' ? status_prefix(st, "%s", part[i].name) : st;
	}
	return import_verdict(m);
}

static Status
import_parts(Files *f)
{
	Import *m = f->import;

	KV_TRY(open_parts(f));
	if (!f->rereadable && (m->had_keys != 0 || !m->takes_part) && f->parts.buf.len == sizeof(Part))
		KV_TRY(copy_pipe_with_commands(f, f->parts.items));
	if (f->rereadable) {
		m->checks = true;
		m->tracks_expired = m->had_keys != 0;
		KV_TRY(pass_over_parts(f, "checked"));
		if (f->has_commands)
			KV_TRY(expired_check(m));
		m->checks = m->tracks_expired = false;
		m->checked = true;
		m->defers = m->spares = f->has_commands;
		m->bytes = m->refusals = 0;
		import_forget_keys(m);
	}
	return pass_over_parts(f, "imported");
}

Status
import_file(Import *m, const char *path)
{
	Files f = { .import = m, .path = path, .replay.import = m };
	Status st = import_parts(&f);

	for (size_t i = 0; i < ARRAY_COUNT(f.parts); i++)
		(void) close(f.parts.items[i].fd);
	buf_free(&f.parts.buf);
	buf_free(&f.in);
	replay_free(&f.replay);
	return st == ST_OK ? ST_OK : status_prefix(st, "%s", strcmp(path, "-") == 0 ? "stdin" : path);
}
