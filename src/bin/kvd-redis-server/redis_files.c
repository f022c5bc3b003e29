/*
 * redis_files.c - finds the files that Redis has left, and notices changes in them. It only reads.
 *
 * Contents are compared instead of times, because a copy of the volume has other times.
 */
#include <inttypes.h>
#include <sys/stat.h>

#include "common/crc32c.h"
#include "launcher.h"
#include "port/fs.h"

static Status
list_file(Buf *list, const char *path)
{
	uint8_t piece[65536];
	size_t got = sizeof piece;
	uint64_t size = 0;
	uint32_t crc = 0;
	int fd;
	Status st = fs_open(path, FS_READ, &fd);

	if (st != ST_OK)
		return st == ST_NOT_FOUND ? ST_OK : st;
	while (got == sizeof piece && (st = fs_pread(fd, piece, sizeof piece, size, &got)) == ST_OK) {
		crc = crc32c(crc, piece, got);
		size += got;
	}
	KV_TRY(fs_close(fd));
	if (st != ST_OK)
		return status_prefix(st, "%s", path);
	return buf_printf(list, "%08" PRIx32 ",%" PRIu64 " %s\n", crc, size, path);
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
list_parts(Buf *list)
{
	Status st = fs_list(options.append_dir.text, list_part, list);

	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
redis_files_list(Buf *list)
{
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
redis_files_changed(const char *before, Slice now)
{
	char *rest = NULL, *lines;

	if (now.len == 0)
		return NULL;
	lines = text_of("%.*s", (int) now.len, (const char *) now.data);
	for (char *line = strtok_r(lines, "\n", &rest); line != NULL; line = strtok_r(NULL, "\n", &rest))
		if (strstr(before, text_of("%s\n", line)) == NULL)
			return strchr(line, ' ') != NULL ? strchr(line, ' ') + 1 : line;
	return NULL;
}
