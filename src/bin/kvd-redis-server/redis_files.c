/*
 * redis_files.c - finds the files that Redis has left, and notices changes in them. It only reads.
 *
 * kvd-redis-server imports Redis' dump or its append-only files, the *log*, at its first start. If they change later,
 * Redis may have run again, or a backup was put back, and kvd's data may not be the wanted one. So a start compares
 * their checksums with a list of known ones.
 *
 * Contents are compared instead of times, because a copy of the volume has other times.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "common/crc32c.h"
#include "launcher.h"
#include "port/fs.h"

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

bool
redis_files_next(const char **list, const char **sum, const char **name)
{
	int len = (int) strcspn(*list, "\n"), sum_len = (int) strcspn(*list, " \n");

	if (**list == '\0')
		return false;
	*sum = text_of("%.*s", sum_len, *list);
	*name = sum_len < len ? text_of("%.*s", len - sum_len - 1, *list + sum_len + 1) : "";
	*list += len + ((*list)[len] == '\n');
	return true;
}

/*
 * Returns whether a file in appenddirname is one of this server's append-only files. Other servers may use the same
 * folder. The file of Redis 6 keeps its name when it is moved there.
 */
static bool
is_own_part(const char *name)
{
	size_t len = strlen(options.append_name.text);

	return strncmp(name, options.append_name.text, len) == 0 &&
		   (name[len] == '\0' ||
			(name[len] == '.' && index_of_word(".rdb .aof .manifest", strrchr(name, '.')) >= 0));
}

static Status
list_part(void *list, const char *name)
{
	return is_own_part(name) ? list_file(list, text_of("%s/%s", options.append_dir.text, name)) : ST_OK;
}

static Status
list_parts(const char **list)
{
	Status st = fs_list(options.append_dir.text, list_part, (void *) list);

	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
redis_files_list_log(const char **list)
{
	*list = "";
	KV_TRY(list_file(list, options.append_name.text));
	return list_parts(list);
}

Status
redis_files_list(const char **list)
{
	if (redis_files_list_log(list) == ST_OK && list_file(list, options.dump_name.text) == ST_OK)
		return ST_OK;
	return status_prefix(ST_IO_ERROR, "user %ld has to be able to read Redis' files", fs_my_user());
}

const char *
redis_files_sum(const char *list, const char *name)
{
	for (const char *sum, *own; redis_files_next(&list, &sum, &own);)
		if (strcmp(own, name) == 0)
			return sum;
	return NULL;
}

const char *
redis_files_name(const char *list, const char *sum)
{
	for (const char *own, *name; redis_files_next(&list, &own, &name);)
		if (strcmp(own, sum) == 0)
			return name;
	return NULL;
}

const char *
redis_files_without(const char *list, const char *name)
{
	const char *rest = "";

	for (const char *sum, *own; redis_files_next(&list, &sum, &own);)
		if (strcmp(own, name) != 0)
			rest = text_of("%s%s %s\n", rest, sum, own);
	return rest;
}

/*
 * Files that were renamed together with their directive are still the same. But the append-only base is often a copy of
 * the dump, so the checksum of one must not make the other count as known.
 */
const char *
redis_files_changed(const char *before, const char *now)
{
	const char *dump = options.dump_name.text;
	const char *dumps = redis_files_without_log(before), *logs = redis_files_without(before, dump);

	for (const char *sum, *name; redis_files_next(&now, &sum, &name);)
		if (redis_files_name(strcmp(name, dump) == 0 ? dumps : logs, sum) == NULL)
			return name;
	return NULL;
}

const char *
redis_files_without_log(const char *list)
{
	const char *folder = text_of("%s/", options.append_dir.text), *rest = "";

	for (const char *sum, *name; redis_files_next(&list, &sum, &name);)
		if (strcmp(name, options.append_name.text) != 0 &&
			!(begins_with(name, folder) && is_own_part(name + strlen(folder))))
			rest = text_of("%s%s %s\n", rest, sum, name);
	return rest;
}

bool
redis_files_have_log(const char *list)
{
	return strcmp(redis_files_without_log(list), list) != 0;
}

uint64_t
redis_files_bytes(const char *list)
{
	uint64_t bytes = 0;

	for (const char *sum, *name; redis_files_next(&list, &sum, &name);)
		bytes += strtoull(sum + strcspn(sum, ",") + 1, NULL, 10);
	return bytes;
}
