/*
 * own_files.c - tells the files that kvctl writes from those of other programs, which are never removed.
 *
 * A folder of backups may also contain a user's files, and removing old backups must not destroy those. So a file
 * counts as ours only by a known form of its name, also with the ending of an interrupted upload. *Clutter* is what
 * file systems and desktops add by themselves, such as Thumbs.db.
 */
#include <stdio.h>

#include "remote_internal.h"

/* An example of the ending that rclone appends to a file's name while it uploads. */
#define CUT_UPLOAD ".39329f26.partial"

bool
repo_is_clutter(const char *name)
{
	static const char *const names[] = { "lost+found", "Thumbs.db", "desktop.ini",
										 "System Volume Information" };

	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (strcmp(name, names[i]) == 0)
			return true;
	return strchr(".@#$", name[0]) != NULL;
}

void
repo_final_name(const char *name, char *out)
{
	static const char *const endings[] = { REMOTE_STAGED, ".tmp" };
	Slice s = slice_str(name);

	if (s.len > strlen(CUT_UPLOAD) && slice_has_suffix(s, slice_str(".partial")) &&
		name[s.len - strlen(CUT_UPLOAD)] == '.')
		s.len -= strlen(CUT_UPLOAD);
	for (size_t i = 0; i < sizeof endings / sizeof *endings; i++)
		if (slice_has_suffix(s, slice_str(endings[i])))
			s.len -= strlen(endings[i]);
	snprintf(out, FS_PATH_MAX, "%.*s", (int) s.len, name);
}

static bool
is_own(const char *stored)
{
	static const char *const names[] = { BACKUP_RECORD, BACKUP_LIST, BACKUP_LOG, ARCHIVE_STATE, REPO_LOCK };
	char name[FS_PATH_MAX];

	repo_final_name(stored, name);
	for (size_t i = 0; i < sizeof names / sizeof *names; i++)
		if (strcmp(name, names[i]) == 0)
			return true;
	return repo_is_numbered(name, ".kvt") || repo_is_numbered(name, ".kvv") ||
		   repo_is_numbered(name, ".kvl") || set_is_file_name(name);
}

typedef struct Survey {
	Buf own; /* The names of the files that kvctl has written, each with its NUL. */
	bool foreign, clutter;
} Survey;

static Status
add_listed_file(void *arg, const char *name)
{
	Survey *s = arg;

	if (is_own(name))
		return buf_append(&s->own, name, strlen(name) + 1);
	*(repo_is_clutter(name) ? &s->clutter : &s->foreign) = true;
	return ST_OK;
}

/*
 * Sorts the folder's names into kvctl's own, clutter and foreign ones. Without any own file, clutter counts as foreign,
 * because a hidden name may be another program's data.
 */
static Status
survey(const char *folder, Survey *s)
{
	Status st = store_list(folder, add_listed_file, s);

	s->foreign |= s->clutter && s->own.len == 0;
	return st;
}

bool
repo_has_foreign(const char *folder)
{
	Survey s = { .foreign = false };
	bool has = survey(folder, &s) == ST_OK && s.foreign;

	buf_free(&s.own);
	return has;
}

Status
repo_remove_own(const char *folder)
{
	const Store *store = store_of(folder);
	char path[FS_PATH_MAX];
	Survey s = { .foreign = false };
	Status st = survey(folder, &s);

	if (st == ST_OK && !s.foreign)
		st = store->remove(folder);
	for (size_t at = 0; st == ST_OK && s.foreign && at < s.own.len;
		 at += strlen((char *) s.own.data + at) + 1) {
		snprintf(path, sizeof path, "%.440s/%.70s", folder, (char *) s.own.data + at);
		st = store->remove(path);
	}
	buf_free(&s.own);
	return st == ST_NOT_FOUND ? ST_OK : st;
}
