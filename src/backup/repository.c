/*
 * repository.c - the folder of backups: its lock and its names.
 *
 * This file opens or creates such a folder, a *repository*, and finds the backups in it (backup/repository.h has the
 * layout). A mistyped path must not be taken for one, so the folder's contents are looked at first. It may be local or
 * remote, so it is reached through a Store, whose *workplace* is the local folder in which files are prepared.
 */
#include "backup/repository.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "backup_internal.h"

/* ---- the folder */

void
repo_path(const Repo *r, const char *folder, const char *name, char *out)
{
	snprintf(out, FS_PATH_MAX, "%s%s%s%s%s", r->root, folder[0] != '\0' ? "/" : "", folder,
			 name[0] != '\0' ? "/" : "", name);
}

void
repo_backup_dir(const Repo *r, const char *id, char *out)
{
	repo_path(r, REPO_BACKUPS, id, out);
}

void
backup_file_path(const Repo *r, const Backup *b, const char *name, char *out)
{
	if (strchr(name, '.') != NULL)
		repo_path(r, REPO_FILES, name, out);
	else
		snprintf(out, FS_PATH_MAX, "%s/" REPO_BACKUPS "/%s/%s", r->root, b->id, name);
}

static Status
set_root(Repo *r, const char *root)
{
	r->lock = -1;
	r->store = store_of(root);
	if (root[0] == '\0' || (size_t) snprintf(r->root, sizeof r->root, "%s", root) >= sizeof r->root)
		return status_fail(ST_USAGE, "the name of a folder of backups has 1 to %d bytes", REPO_ROOT_MAX - 1);
	return ST_OK;
}

Status
repo_work_folder(const Repo *r, Repo *out)
{
	char root[FS_PATH_MAX];

	KV_TRY(r->store->work_folder(r->root, root));
	return set_root(out, root);
}

typedef struct Found {
	bool ours, other;
	char example[64];
} Found;

static Status
look_at(void *arg, const char *name)
{
	Found *f = arg;

	if (strcmp(name, REPO_BACKUPS) == 0) {
		f->ours = true;
	} else if (strcmp(name, REPO_LOCK) != 0 && strcmp(name, REPO_FILES) != 0 && !repo_is_clutter(name)) {
		f->other = true;
		snprintf(f->example, sizeof f->example, "%s", name);
	}
	return ST_OK;
}

typedef struct Next {
	const char *after;
	char name[FS_PATH_MAX];
} Next;

static Status
keep_next_name(void *arg, const char *name)
{
	Next *n = arg;

	if (strcmp(name, n->after) > 0 && (n->name[0] == '\0' || strcmp(name, n->name) < 0))
		snprintf(n->name, sizeof n->name, "%s", name);
	return ST_OK;
}

/*
 * Folders of other programs are skipped, because a NAS mirrors the folders in @eaDir and #recycle. But names of shards
 * may begin with a dot.
 */
bool
repo_next_part(const char *root, char *name, char *path)
{
	for (;;) {
		Found f = { .ours = false };
		Next n = { .after = name };

		if (store_list(root, keep_next_name, &n) != ST_OK || n.name[0] == '\0')
			return false;
		memcpy(name, n.name, sizeof n.name);
		snprintf(path, FS_PATH_MAX, "%.400s/%.100s", root, name);
		if ((name[0] == '.' || !repo_is_clutter(name)) && store_list(path, look_at, &f) == ST_OK && f.ours)
			return true;
	}
}

void
repo_parent(const Repo *r, char *out)
{
	r->store->parent(r->root, out);
}

static bool
is_of_shard(const char *path)
{
	Backup b = { .shard = 0 };
	Repo r;
	bool is = set_root(&r, path) == ST_OK && repo_find(&r, NULL, &b) == ST_OK && b.shard != 0;

	backup_free(&b);
	return is;
}

Status
repo_check_for_shards(const char *root)
{
	if (!is_of_shard(root))
		return ST_OK;
	return status_fail(
		ST_USAGE, "\"%s\" is the folder of one shard: name the folder that contains it, or a new one", root);
}

Status
repo_undivided(const char *root)
{
	char name[FS_PATH_MAX] = "", first[FS_PATH_MAX], second[FS_PATH_MAX];
	Found f = { .ours = false };

	KV_TRY(store_list(root, look_at, &f));
	if (!repo_next_part(root, name, first))
		return ST_OK;
	if (f.ours || is_of_shard(first))
		return status_fail(ST_USAGE,
						   "\"%s\" has a folder for each of several shards: name one of them, such as \"%s\"",
						   root, first);
	return status_fail(ST_USAGE, "\"%s\" holds no backups itself: did you mean \"%s\"?%s", root, first,
					   repo_next_part(root, name, second)
						   ? " If it has a folder for each of several shards, name one after the other"
						   : "");
}

Status
repo_check_name(const char *root)
{
	return store_of(root)->check_name(root);
}

Status
repo_is_missing(Status code, const char *root)
{
	if (store_of(root) == &store_folder && store_looks_remote(root))
		return status_fail(
			code, "there is no folder \"%s\". For a remote of rclone, write " STORE_REMOTE_PREFIX "%s", root,
			root);
	if (store_of(root) == &store_remote)
		return status_fail(code,
						   "there is no folder \"%s\". If the remote is encrypted (crypt), check its "
						   "passwords, too: a wrong one hides all folders",
						   root);
	return status_fail(code, "there is no folder \"%s\"", root);
}

Status
repo_open(Repo *r, const char *root)
{
	Found f = { .ours = false };
	Status st;

	KV_TRY(set_root(r, root));
	KV_TRY(repo_check_name(root));
	st = store_list(root, look_at, &f);
	if (st == ST_NOT_FOUND)
		return repo_is_missing(st, root);
	KV_TRY(st);
	if (!f.ours)
		KV_TRY(repo_undivided(root));
	return f.ours
			   ? ST_OK
			   : status_fail(ST_FOREIGN, "\"%s\" holds no backups (it has no folder " REPO_BACKUPS ")", root);
}

static Status
make_folders(const Repo *r)
{
	/* Creating the last of these folders makes the directory a repository. */
	static const char *const folders[] = { REPO_FILES, REPO_BACKUPS };
	char path[FS_PATH_MAX];

	for (size_t i = 0; i < sizeof folders / sizeof *folders; i++) {
		repo_path(r, folders[i], "", path);
		KV_TRY(r->store->mkdir(path));
	}
	return r->store->sync(r->root);
}

Status
repo_open_to_write(Repo *r, const char *root)
{
	char holder[STORE_HOLDER_MAX];
	Found f = { .ours = false };
	Status st;

	KV_TRY(set_root(r, root));
	KV_TRY(repo_check_name(root));
	fs_allow_unsynced_dirs();
	KV_TRY(r->store->mkdir(root));
	st = store_list(root, look_at, &f);
	if (st != ST_NOT_FOUND)
		KV_TRY(st);
	if (!f.ours && f.other)
		return status_fail(ST_FOREIGN,
						   "\"%s\" is not empty (\"%s\") and holds no backups: name another folder", root,
						   f.example);
	st = r->store->lock(root, "", &r->lock, holder);
	if (st == ST_BUSY)
		return status_fail(st, "%s is working in \"%s\": wait until it has ended", holder, root);
	KV_TRY(st);
	st = make_folders(r);
	if (st != ST_OK)
		repo_close(r);
	return st;
}

void
repo_close(Repo *r)
{
	if (r->lock >= 0)
		r->store->unlock(r->lock);
	r->lock = -1;
}

Status
repo_of_another_cluster(const char *root)
{
	return status_fail(
		ST_USAGE,
		"\"%s\" has backups of another cluster. A restored server is a new cluster, too: name a new "
		"folder from now on, also in cron jobs and services",
		root);
}

Status
repo_set_aside(const char *root, char *to)
{
	Found f = { .ours = false };
	Repo r;
	Status st;

	KV_TRY(repo_open_to_write(&r, root));
	st = archive_check_idle(&r);
	repo_close(&r);
	KV_TRY(st);
	/* These names cannot collide with a shard's, because no shard has a plus in its name. */
	for (unsigned i = 1;; i++) {
		snprintf(to, FS_PATH_MAX, "%.400s+old%u", root, i);
		st = store_list(to, look_at, &f);
		if (st != ST_OK)
			return st == ST_NOT_FOUND ? r.store->rename(root, to) : st;
	}
}

/* ---- backups */

void
backup_make_id(uint64_t ms, const char *after, char out[BACKUP_ID_MAX])
{
	time_t s = (time_t) (ms / 1000);

	do {
		struct tm t;

		gmtime_r(&s, &t);
		strftime(out, BACKUP_ID_MAX, "%Y%m%dT%H%M%SZ", &t);
		s++;
	} while (strcmp(out, after) <= 0 && s < (time_t) (ms / 1000) + 86400);
}

bool
backup_is_id(const char *name)
{
	static const char digits[] = "0123456789";

	return strspn(name, digits) == 8 && name[8] == 'T' && strspn(name + 9, digits) == 6 &&
		   strcmp(name + 15, "Z") == 0;
}

bool
repo_is_numbered(const char *name, const char *ending)
{
	return strspn(name, "0123456789abcdef") == 16 && strcmp(name + 16, ending) == 0;
}

typedef struct Ids {
	const Repo *repo;
	Buf *into;
} Ids;

static Status
collect_id(void *arg, const char *name)
{
	const Ids *ids = arg;
	char dir[FS_PATH_MAX];

	if (!backup_is_id(name))
		return ST_OK;
	repo_backup_dir(ids->repo, name, dir);
	return ids->repo->store->is_published(dir) ? buf_append(ids->into, name, strlen(name) + 1) : ST_OK;
}

static int
id_order(const void *a, const void *b)
{
	return strcmp(a, b);
}

Status
repo_backups(const Repo *r, Buf *ids, size_t *n)
{
	char path[FS_PATH_MAX], (*list)[BACKUP_ID_MAX];
	size_t at = 0;

	*n = 0;
	repo_path(r, REPO_BACKUPS, "", path);
	KV_TRY(store_list(path, collect_id, &(Ids){ r, ids }));
	for (size_t i = 0; i < ids->len; i++)
		*n += ids->data[i] == '\0';
	if (*n == 0)
		return ST_OK;
	list = calloc(*n, sizeof *list);
	if (list == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the names of %zu backups", *n);
	for (size_t i = 0; i < *n; i++, at += strlen((char *) ids->data + at) + 1)
		snprintf(list[i], sizeof *list, "%s", (char *) ids->data + at);
	qsort(list, *n, sizeof *list, id_order);
	at = 0;
	for (size_t i = 0; i < *n; i++) {
		memcpy(ids->data + at, list[i], strlen(list[i]) + 1);
		at += strlen(list[i]) + 1;
	}
	free(list);
	return ST_OK;
}

/* id_order() can compare a name with a BackupFile, because that struct begins with its name. */
Status
backup_expect(const Repo *r, const Backup *b, const BackupFile *except, size_t n)
{
	char path[FS_PATH_MAX];
	Buf paths = { 0 };
	Status st = ST_OK;

	for (size_t i = 0; st == ST_OK && i < b->nfiles; i++) {
		const char *name = b->files[i].name;

		if (strchr(name, '.') == NULL ||
			(n > 0 && bsearch(name, except, n, sizeof *except, id_order) != NULL))
			continue;
		backup_file_path(r, b, name, path);
		st = buf_append(&paths, path, strlen(path) + 1);
	}
	if (st == ST_OK)
		st = r->store->expect(slice_buf(&paths));
	buf_free(&paths);
	return st;
}

/*
 * Returns the id that equals `wanted`, or the only one that begins with it, or the newest if `wanted` is NULL. Returns
 * NULL if none or several match, and *matches says how many.
 */
static const char *
choose(const Buf *ids, size_t n, const char *wanted, size_t *matches)
{
	const char *id = (const char *) ids->data, *found = NULL;

	*matches = 0;
	for (size_t i = 0; i < n; i++, id += strlen(id) + 1) {
		if (wanted != NULL && strcmp(id, wanted) == 0) {
			*matches = 1;
			return id;
		}
		if (wanted == NULL || strncmp(id, wanted, strlen(wanted)) == 0) {
			found = id;
			*matches += 1;
		}
	}
	return wanted == NULL || *matches == 1 ? found : NULL;
}

Status
repo_find(const Repo *r, const char *id, Backup *out)
{
	char dir[FS_PATH_MAX];
	const char *found;
	size_t n, matches;
	Buf ids = { 0 };
	Status st;

	*out = (Backup){ .nfiles = 0 };
	if (id != NULL && id[0] == '\0')
		return status_fail(ST_USAGE,
						   "the ID of the backup is empty: kvctl backup FOLDER --list shows the IDs");
	st = repo_backups(r, &ids, &n);
	if (st == ST_OK) {
		found = choose(&ids, n, id, &matches);
		if (found != NULL) {
			repo_backup_dir(r, found, dir);
			st = backup_read(dir, out);
		} else if (n == 0) {
			st = status_fail(ST_NOT_FOUND, "\"%s\" has no backup yet", r->root);
		} else {
			st = matches > 1 ? status_fail(ST_USAGE, "%zu backups begin with \"%s\"", matches, id)
							 : status_fail(ST_NOT_FOUND, "\"%s\" has no backup \"%s\"", r->root, id);
		}
	}
	buf_free(&ids);
	return st;
}
