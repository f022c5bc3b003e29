/*
 * import_beside.c - kvctl import: whether the folder of a file shows that it is only a part of Redis' data.
 *
 * A Redis with appendonly yes starts from its append-only files, and its dump.rdb may be hours old. A copy changes the
 * times of files, so they only cause a refusal, and never choose what is imported.
 */
#include <sys/stat.h>

#include "import.h"
#include "port/fs.h"

/* What a visitor returns to stop the listing of a folder. Listing itself never fails with this. */
#define FOUND ST_CONDITION_FAILED

typedef struct Search {
	/* The folder that is being listed. It is empty or ends with a slash. */
	char folder[CTL_PATH_MAX];
	struct timespec dump_written;
	uint64_t made_s;
	char *newer;
} Search;

static bool
has_suffix(const char *name, const char *suffix)
{
	return slice_has_suffix(slice_str(name), slice_str(suffix));
}

static void
folder_of(const char *path, char folder[CTL_PATH_MAX])
{
	const char *slash = strrchr(path, '/');

	(void) snprintf(folder, CTL_PATH_MAX, "%.*s", slash != NULL ? (int) (slash + 1 - path) : 0, path);
}

/* Returns true if `visit` has stopped the listing with FOUND. A folder that cannot be read shows nothing. */
static bool
folder_has(const char *folder, FsListFn visit, void *arg)
{
	return fs_list(folder[0] != '\0' ? folder : ".", visit, arg) == FOUND;
}

static Status
stop_at_manifest(void *, const char *name)
{
	return has_suffix(name, ".manifest") ? FOUND : ST_OK;
}

bool
beside_is_manifest(const char *path)
{
	char folder[CTL_PATH_MAX];

	folder_of(path, folder);
	return folder_has(folder, stop_at_manifest, NULL);
}

/* Redis takes writes while it saves a dump, so a file is also newer if it was written after the dump began. */
static bool
is_newer(const Search *s, const char *name)
{
	const struct timespec *dump = &s->dump_written;
	char path[CTL_PATH_MAX];
	struct stat info;

	(void) snprintf(path, sizeof path, "%.3500s%.500s", s->folder, name);
	if (stat(path, &info) != 0 || !S_ISREG(info.st_mode) || info.st_size == 0)
		return false;
	return info.st_mtim.tv_sec > dump->tv_sec ||
		   (info.st_mtim.tv_sec == dump->tv_sec && info.st_mtim.tv_nsec > dump->tv_nsec) ||
		   (s->made_s != 0 && (uint64_t) info.st_mtim.tv_sec > s->made_s);
}

static Status
stop_at_newer_part(void *search, const char *name)
{
	bool is_part =
		has_suffix(name, ".incr.aof") || has_suffix(name, ".base.aof") || has_suffix(name, ".base.rdb");

	return is_part && is_newer(search, name) ? FOUND : ST_OK;
}

/* Redis 7 has a folder of append-only files, whose name is a setting. Earlier releases have one file. */
static Status
stop_at_newer_aof(void *search, const char *name)
{
	const Search *s = search;
	Search inside = *s;
	bool is_single_file =
		slice_has_prefix(slice_str(name), slice_str("appendonly")) && has_suffix(name, ".aof");

	(void) snprintf(s->newer, CTL_PATH_MAX, "%.3000s%.400s", s->folder, name);
	(void) snprintf(inside.folder, sizeof inside.folder, "%.3400s/", s->newer);
	if (is_single_file)
		return is_newer(s, name) ? FOUND : ST_OK;
	return folder_has(inside.folder, stop_at_newer_part, &inside) ? FOUND : ST_OK;
}

bool
beside_is_newer_aof(const char *path, uint64_t made_s, char newer[CTL_PATH_MAX])
{
	Search s = { .made_s = made_s, .newer = newer };
	struct stat info;

	if (stat(path, &info) != 0 || !S_ISREG(info.st_mode))
		return false;
	s.dump_written = info.st_mtim;
	folder_of(path, s.folder);
	return folder_has(s.folder, stop_at_newer_aof, &s);
}
