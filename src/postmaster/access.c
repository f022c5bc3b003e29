/*
 * access.c - checks before a start that this user can write the server's files in the data directory.
 *
 * One start by another user, mostly root, leaves files that the usual user cannot open. The server would fail on one
 * of them later, and that could look like damage. So the postmaster checks them before it locks the directory, and its
 * message gives the chown command that mends them.
 */
#include <stdio.h>
#include <string.h>

#include "common/elog.h"
#include "port/fs.h"
#include "postmaster_internal.h"

typedef struct CheckedFile {
	/* The check covers the files in `dir` whose names begin with `prefix`. */
	const char *dir, *prefix;
	bool write;
} CheckedFile;

/* The files to check. kvd.conf only has to be readable, because an operator may protect it from writes. */
static const CheckedFile locations[] = {
	{ ".", "kvd.conf", false }, { ".", "kvd.", true },   { ".", "MANIFEST-", true }, { ".", "CURRENT", true },
	{ ".", "wal", true },       { ".", "tables", true }, { ".", "values", true },    { "wal", "", true },
	{ "tables", "", true },     { "values", "", true },
};

static Status
look_at(void *arg, const char *name)
{
	const CheckedFile *p = arg;
	char path[FS_PATH_MAX];

	if (strncmp(name, p->prefix, strlen(p->prefix)) != 0 ||
		(p->write && strcmp(name, locations[0].prefix) == 0))
		return ST_OK;
	if ((size_t) snprintf(path, sizeof path, "%s/%s", p->dir, name) >= sizeof path)
		/* kvd makes no file with so long a name. */
		return ST_OK;
	return fs_may_use(strcmp(p->dir, ".") == 0 ? name : path, p->write);
}

Status
access_check(const char *shown)
{
	Status st = ST_OK;

	for (size_t i = 0; st == ST_OK && i < sizeof locations / sizeof *locations; i++) {
		CheckedFile p = locations[i];

		st = fs_list(p.dir, look_at, &p);
		if (st == ST_NOT_FOUND)
			st = ST_OK;
	}
	if (st == ST_OK)
		return ST_OK;
	if (st != ST_FOREIGN)
		return status_prefix(st, "data directory \"%s\"", shown);
	return status_fail(
		st,
		"data directory \"%s\": %s. If another user has started the server here, take the files "
		"back: chown -R %ld \"%s\"",
		shown, status_detail(), fs_my_user(), shown);
}

void
access_warn(const char *shown)
{
	long owner;

	if (fs_owned_by_another(".", &owner) && !fs_new_files_belong_to(".", owner))
		elog(LOG_LEVEL_WARNING,
			 "the data directory belongs to user %ld, this server runs as user %ld: user %ld cannot start "
			 "a server here later, until you give the new files back: chown -R %ld \"%s\"",
			 owner, fs_my_user(), owner, owner, shown);
}
