/*
 * redis_files.c - finds the files that Redis has left, and notices changes in them. It only reads.
 *
 * Contents are compared instead of times, because a copy of the volume has other times.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/crc32c.h"
#include "launcher.h"
#include "port/fs.h"

#define HEAD_BYTES 256 /* of a dump: its magic word, and the properties that name its server */

static bool is_called_valkey;

Status
file_sum(const char *path, const char **sum)
{
	uint8_t piece[65536];
	size_t got = sizeof piece;
	uint64_t size = 0;
	uint32_t crc = 0;
	int fd;
	Status st = fs_open(path, FS_READ, &fd);

	*sum = NULL;
	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	while (got == sizeof piece && (st = fs_pread(fd, piece, sizeof piece, size, &got)) == ST_OK) {
		crc = crc32c(crc, piece, got);
		size += got;
	}
	KV_TRY(fs_close(fd));
	if (st != ST_OK)
		return status_prefix(st, "%s", path);
	*sum = text_of("%08" PRIx32 ",%" PRIu64, crc, size);
	return ST_OK;
}

static Status
list_file(const char **list, const char *path)
{
	const char *sum;

	KV_TRY(file_sum(path, &sum));
	if (sum != NULL)
		*list = text_of("%s%s %s\n", *list, sum, path);
	return ST_OK;
}

/* Takes the first line of a list. False: it is empty. */
static bool
next_file(const char **list, const char **sum, const char **name)
{
	int len = (int) strcspn(*list, "\n"), sum_len = (int) strcspn(*list, " \n");

	if (**list == '\0')
		return false;
	*sum = text_of("%.*s", sum_len, *list);
	*name = sum_len < len ? text_of("%.*s", len - sum_len - 1, *list + sum_len + 1) : "";
	*list += len + ((*list)[len] == '\n');
	return true;
}

/* The beginning of a file, with a space for each zero byte. It is empty if it cannot be read: the import says why. */
static const char *
head_of(const char *path)
{
	char *head = room_of(HEAD_BYTES + 1);
	FILE *in = fopen(path, "r");

	if (in == NULL)
		return head;
	for (size_t i = fread(head, 1, HEAD_BYTES, in); i-- > 0;)
		if (head[i] == '\0')
			head[i] = ' ';
	(void) fclose(in);
	return head;
}

/* Other servers may have their files in the same folder. The file of Redis 6 keeps its name when it is moved there. */
static bool
is_own_part(const char *name)
{
	size_t len = strlen(options.append_name.text);

	return strncmp(name, options.append_name.text, len) == 0 && (name[len] == '.' || name[len] == '\0');
}

static Status
list_part(void *list, const char *name)
{
	return is_own_part(name) ? list_file(list, text_of("%s/%s", options.append_dir.text, name)) : ST_OK;
}

static Status
refuse_part(void *unused, const char *name)
{
	(void) unused;
	return is_own_part(name) ? ST_CORRUPT : ST_OK;
}

static Status
list_parts(const char **list)
{
	Status st = fs_list(options.append_dir.text, list_part, (void *) list);

	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
redis_files_list(const char **list)
{
	*list = "";
	if (list_file(list, options.dump_name.text) == ST_OK &&
		list_file(list, options.append_name.text) == ST_OK && list_parts(list) == ST_OK)
		return ST_OK;
	return status_prefix(ST_IO_ERROR, "user %ld has to be able to read Redis' files", fs_my_user());
}

Status
redis_files_choose(const char **path)
{
	const char *manifest = text_of("%s/%s.manifest", options.append_dir.text, options.append_name.text);
	const char *log = fs_is_file(manifest) ? manifest : options.append_name.text;
	struct stat file;
	bool has_log = stat(log, &file) == 0;

	if (options.appendonly.number && has_log && strstr(head_of(options.dump_name.text), "kvd-ver") != NULL)
		return status_fail(
			ST_USAGE,
			"kvd has written %s, so it may be newer than Redis' append-only files, which "
			"appendonly yes would import. Move those away to import the dump, or move the dump away",
			absolute_path(options.dump_name.text));
	if (options.appendonly.number && has_log) {
		*path = file.st_size > 0 || log == manifest ? log : NULL;
		return ST_OK;
	}
	if (options.appendonly.number && fs_list(options.append_dir.text, refuse_part, NULL) == ST_CORRUPT)
		return status_fail(ST_CORRUPT,
						   "there are append-only files, but %s is missing: restore it, or move them away",
						   absolute_path(manifest));
	if (!fs_is_file(options.dump_name.text))
		return status_fail(ST_USAGE,
						   "Redis has left only append-only files in %s, but appendonly is no. To import "
						   "them, add --appendonly yes. To start empty, move them away",
						   absolute_path("."));
	if (options.appendonly.number)
		log_line("appendonly is yes, but Redis has left only a dump");
	*path = options.dump_name.text;
	return ST_OK;
}

const char *
redis_files_sum(const char *list, const char *name)
{
	for (const char *sum, *own; next_file(&list, &sum, &own);)
		if (strcmp(own, name) == 0)
			return sum;
	return NULL;
}

const char *
redis_files_name(const char *list, const char *sum)
{
	for (const char *own, *name; next_file(&list, &own, &name);)
		if (strcmp(own, sum) == 0)
			return name;
	return NULL;
}

const char *
redis_files_without(const char *list, const char *name)
{
	const char *rest = "";

	for (const char *sum, *own; next_file(&list, &sum, &own);)
		if (strcmp(own, name) != 0)
			rest = text_of("%s%s %s\n", rest, sum, own);
	return rest;
}

/* A dump that was renamed together with dbfilename is still the same. */
const char *
redis_files_changed(const char *before, const char *now)
{
	for (const char *sum, *name; next_file(&now, &sum, &name);)
		if (strcmp(name, options.dump_name.text) == 0 ? redis_files_name(before, sum) == NULL
													  : strstr(before, text_of("%s %s\n", sum, name)) == NULL)
			return name;
	return NULL;
}

bool
redis_files_have_log(const char *list)
{
	const char *folder = text_of("%s/", options.append_dir.text);

	for (const char *sum, *name; next_file(&list, &sum, &name);)
		if (strcmp(name, options.append_name.text) == 0 ||
			(begins_with(name, folder) && is_own_part(name + strlen(folder))))
			return true;
	return false;
}

uint64_t
redis_files_bytes(const char *list)
{
	uint64_t bytes = 0;

	for (const char *sum, *name; next_file(&list, &sum, &name);)
		bytes += strtoull(sum + strcspn(sum, ",") + 1, NULL, 10);
	return bytes;
}

void
redis_files_note_program(const char *argv0)
{
	const char *slash = strrchr(argv0, '/');

	is_called_valkey = strstr(slash != NULL ? slash : argv0, "valkey") != NULL;
}

/*
 * The oldest format comes first, since most servers read it. kvctl takes a later one only for data that needs it, such
 * as the TTLs of fields, which Redis and Valkey store differently.
 */
const char *
redis_files_servers(const char *list)
{
	const char *oldest = "redis-7";
	bool is_valkey = is_called_valkey;

	for (const char *sum, *name; next_file(&list, &sum, &name);) {
		const char *head = head_of(name);

		if (begins_with(head, "REDIS000"))
			oldest = "redis-5,redis-7";
		if (begins_with(head, "VALKEY") || strstr(head, "valkey-ver") != NULL)
			is_valkey = true;
	}
	return text_of("%s,%s", oldest, is_valkey ? "valkey-9" : "redis-7.4");
}
