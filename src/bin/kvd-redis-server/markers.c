/*
 * markers.c - what the launcher remembers from one start to the next, as small files in the data directory.
 *
 * kvd-redis-server, the *launcher*, has to know some facts before a server runs, such as which of Redis' files it has
 * imported. Such a file is a *marker*, and the directory is the *store*. An unchanged marker is not written again,
 * because the disk may be full.
 *
 * The launcher and its child that writes dumps both update markers. Each fact has a file of its own, so that updating
 * one cannot overwrite another. doc/dev/data-directory.md lists them.
 */
#include "launcher.h"
#include "port/fs.h"

const char *
marker_path(const char *store, const char *name)
{
	return text_of("%s/redis-server.%s", store, name);
}

bool
marker_exists(const char *store, const char *name)
{
	return fs_is_file(marker_path(store, name));
}

Status
marker_read(const char *store, const char *name, const char **text)
{
	return read_text(marker_path(store, name), text);
}

Status
marker_write(const char *store, const char *name, const char *text)
{
	const char *before;

	KV_TRY(marker_read(store, name, &before));
	if (marker_exists(store, name) && strcmp(before, text) == 0)
		return ST_OK;
	return fs_replace_file(marker_path(store, name), text, strlen(text));
}

Status
marker_remove(const char *store, const char *name)
{
	return marker_exists(store, name) ? fs_unlink(marker_path(store, name)) : ST_OK;
}

/*
 * Drops from *known all checksums for `name` but the first and that of the present file. The checksums of failed jobs
 * would otherwise pile up until no start can read the list.
 */
static Status
drop_sums_of_failures(const char *name, const char **known)
{
	const char *first = redis_files_sum(*known, name), *present = NULL, *list = *known, *rest;

	if (first == NULL)
		return ST_OK;
	rest = text_of("%s%s %s\n", redis_files_without(*known, name), first, name);
	if (strlen(rest) == strlen(*known))
		return ST_OK;
	if (fs_is_file(name))
		KV_TRY(file_sum(name, &present));
	*known = rest;
	for (const char *sum, *own; present != NULL && redis_files_next(&list, &sum, &own);)
		if (strcmp(own, name) == 0 && strcmp(sum, present) == 0 && strcmp(sum, first) != 0)
			*known = text_of("%s%s %s\n", rest, sum, name);
	return ST_OK;
}

Status
marker_expect_file(const char *store, const char *path, const char *name, const char **sum)
{
	const char *known;

	KV_TRY(file_sum(path, sum));
	if (*sum == NULL)
		return status_fail(ST_NOT_FOUND, "somebody has removed %s", path);
	KV_TRY(marker_read(store, MARKER_KNOWN_FILES, &known));
	KV_TRY(drop_sums_of_failures(name, &known));
	return marker_write(store, MARKER_KNOWN_FILES, text_of("%s%s %s\n", known, *sum, name));
}
