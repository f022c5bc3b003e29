/*
 * expire.c - which points in time can be restored, and the removal of old backups.
 *
 * Backups share files, and archived log is useful only after a backup. So nothing can be removed by its age alone. A
 * *window* is a period in which every point in time can be restored.
 *
 * An old backup is first withdrawn in one atomic step. Then the files and the log that no remaining backup needs are
 * deleted. That is computed again each time, so an interrupted run only leaves garbage for the next one.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backup/archive.h"
#include "backup_internal.h"
#include "ipc/logclock.h"
#include "storage/clock_offset.h"

/* ---- all backups of a repository */

typedef struct Backups {
	Backup *b;
	size_t n;
} Backups;

static void
free_all(Backups *all)
{
	for (size_t i = 0; i < all->n; i++)
		backup_free(&all->b[i]);
	free(all->b);
}

/* Reads all backups, oldest first. Call free_all(), also after a failure. */
static Status
read_all(const Repo *r, Backups *all)
{
	Buf ids = { 0 };
	const char *id;
	size_t n;
	Status st = repo_backups(r, &ids, &n);

	*all = (Backups){ .b = calloc(n + 1, sizeof *all->b) };
	if (all->b == NULL) {
		buf_free(&ids);
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the list of %zu backups", n);
	}
	id = (const char *) ids.data;
	for (size_t i = 0; st == ST_OK && i < n; i++, id += strlen(id) + 1) {
		char dir[FS_PATH_MAX];

		repo_backup_dir(r, id, dir);
		st = backup_read(dir, &all->b[all->n++]);
	}
	buf_free(&ids);
	return st;
}

/* ---- windows */

/*
 * Moves the window's end over the archive's file that ends at `end`, and follows the changes of the clock as a restore
 * does. If the clock was set back, a restore can still stop before the record with the latest time.
 */
static Status
pass_last_file(const Repo *r, const Backup *b, const ArchiveIndex *x, Lsn end, RepoWindow *w)
{
	const ArchiveFile *last = x->files;
	int64_t offset = b->clock_offset;
	uint64_t latest = 1;
	char path[FS_PATH_MAX];
	WalRecord record;
	Slice raw;
	bool torn;
	LogFile f;
	Status st;

	while (last->end != end)
		last++;
	archive_file_path(r, last->from, path);
	KV_TRY(wal_offline(&b->control));
	KV_TRY(log_file_read(path, &f));
	while ((st = log_file_next(&f, &record, &raw, &torn)) == ST_OK)
		if (record.end > b->end) {
			clock_offset_of_record(&record, &offset);
			latest = w->until_ms > latest ? w->until_ms : latest;
			w->until_ms = logclock_shift(f.now.time, -offset);
			w->until = record.end;
		}
	log_file_end(&f);
	w->until_ms = latest > w->until_ms ? latest - 1 : w->until_ms;
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/*
 * Ends the window with its newest backup, and appends it. A restore takes the newest backup that begins before its
 * time. So after a clock was set back, the later times of earlier windows are out of reach.
 */
static Status
add_window(const Repo *r, const Backup *b, const ArchiveIndex *x, RepoWindow *w, RepoWindowArray *windows)
{
	RepoWindow *earlier = windows->items;
	size_t n = ARRAY_COUNT(*windows);
	Lsn end = archive_reaches(x, b->end);

	w->until = b->end;
	w->until_ms = logclock_shift(b->end_time, -b->clock_offset);
	if (end != b->end)
		KV_TRY(pass_last_file(r, b, x, end, w));
	w->until_ms = archive_complete_until(x, b, w->until, w->until_ms);
	while (n > 0 && earlier[n - 1].from_ms > w->until_ms)
		n--;
	if (n > 0 && earlier[n - 1].until_ms > w->until_ms)
		earlier[n - 1].until_ms = w->until_ms;
	windows->buf.len = n * sizeof *w;
	return buf_append(&windows->buf, w, sizeof *w);
}

static Status
collect(const Repo *r, const Backups *all, const ArchiveIndex *x, RepoWindowArray *windows)
{
	RepoWindow w = { .backups = 0 };

	for (size_t i = 0; i < all->n; i++) {
		const Backup *b = &all->b[i];
		uint64_t first;

		KV_TRY(backup_first_timepoint(r, b, &first));
		if (w.backups++ == 0)
			w = (RepoWindow){ .from = b->flushed, .from_ms = first, .backups = 1 };
		w.from_ms = first < w.from_ms ? first : w.from_ms;
		if (i + 1 < all->n && b[1].flushed <= archive_reaches(x, b->end))
			continue;
		KV_TRY(add_window(r, b, x, &w, windows));
		w.backups = 0;
	}
	return ST_OK;
}

Status
repo_windows(const Repo *r, RepoWindowArray *windows, size_t *n)
{
	Backups all;
	ArchiveIndex x = { .n = 0 };
	Status st = read_all(r, &all);

	if (st == ST_OK)
		st = archive_index(r, &x);
	if (st == ST_OK)
		st = collect(r, &all, &x, windows);
	*n = ARRAY_COUNT(*windows);
	archive_index_free(&x);
	free_all(&all);
	return st;
}

/* ---- expiry */

static int
name_order(const void *a, const void *b)
{
	return strcmp(a, b);
}

/* Allocates the sorted array of the file names that the backups from the index `first` on need. */
static Status
needed_files(const Backups *all, size_t first, char (**names)[24], size_t *n)
{
	*n = 0;
	for (size_t i = first; i < all->n; i++)
		*n += all->b[i].nfiles;
	*names = calloc(*n + 1, sizeof **names);
	if (*names == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the names of %zu files", *n);
	*n = 0;
	for (size_t i = first; i < all->n; i++)
		for (size_t k = 0; k < all->b[i].nfiles; k++)
			memcpy((*names)[(*n)++], all->b[i].files[k].name, sizeof **names);
	qsort(*names, *n, sizeof **names, name_order);
	return ST_OK;
}

typedef struct Sweep {
	char (*names)[24];
	size_t n;
	Buf useless; /* The names of the files to remove, each with its NUL. */
} Sweep;

static Status
collect_if_useless(void *arg, const char *name)
{
	Sweep *s = arg;
	char final[FS_PATH_MAX];

	/* The name differs from the final one after an interrupted upload, which no backup needs. */
	repo_final_name(name, final);
	if (!repo_is_numbered(final, ".kvt") && !repo_is_numbered(final, ".kvv"))
		/* Leave files alone that are not kvd's. */
		return ST_OK;
	return bsearch(name, s->names, s->n, sizeof *s->names, name_order) != NULL
			   ? ST_OK
			   : buf_append(&s->useless, name, strlen(name) + 1);
}

static Status
remove_file(const Repo *r, const char *path, uint64_t *bytes)
{
	uint64_t size = 0;

	/* A failure is ignored, because the size is only reported. */
	(void) !r->store->size(path, &size);
	KV_TRY(r->store->remove(path));
	*bytes += size;
	return ST_OK;
}

static Status
remove_files(const Repo *r, const Backups *all, size_t first, uint64_t *bytes)
{
	char path[FS_PATH_MAX];
	Sweep s = { .n = 0 };
	Status st = needed_files(all, first, &s.names, &s.n);

	repo_path(r, REPO_FILES, "", path);
	if (st == ST_OK)
		st = store_list(path, collect_if_useless, &s);
	st = st == ST_NOT_FOUND ? ST_OK : st;
	for (size_t at = 0; st == ST_OK && at < s.useless.len;) {
		const char *name = (const char *) s.useless.data + at;

		repo_path(r, REPO_FILES, name, path);
		st = remove_file(r, path, bytes);
		at += strlen(name) + 1;
	}
	free(s.names);
	buf_free(&s.useless);
	return st;
}

/*
 * Removes the archive's files that end before the oldest backup does, but never the newest file, which may be growing.
 */
static Status
remove_log(const Repo *r, const Backup *oldest, uint64_t *bytes)
{
	char path[FS_PATH_MAX];
	ArchiveIndex x;
	Status st = archive_index(r, &x);

	for (size_t i = 0; st == ST_OK && i + 1 < x.n; i++)
		if (x.files[i].end <= oldest->end) {
			archive_file_path(r, x.files[i].from, path);
			st = remove_file(r, path, bytes);
		}
	archive_index_free(&x);
	return st;
}

static Status
remove_backup(const Repo *r, const char *id)
{
	char dir[FS_PATH_MAX], rest[FS_PATH_MAX];

	repo_backup_dir(r, id, dir);
	if (!repo_has_foreign(dir)) {
		KV_TRY(r->store->withdraw(dir, rest));
		return r->store->remove(rest);
	}
	snprintf(rest, sizeof rest, "%.480s/" BACKUP_RECORD, dir);
	KV_TRY(r->store->remove(rest));
	KV_TRY(r->store->sync(dir));
	return repo_remove_own(dir);
}

/*
 * Removes what is left of a backup whose upload or removal was interrupted. A folder with foreign files stays, because
 * other programs name folders by the time, too.
 */
static Status
remove_if_unpublished(void *repo, const char *name)
{
	const Repo *r = repo;
	char dir[FS_PATH_MAX];

	repo_backup_dir(r, name, dir);
	return backup_is_id(name) && !r->store->is_published(dir) && !repo_has_foreign(dir) ? repo_remove_own(dir)
																						: ST_OK;
}

/*
 * Returns the index of the oldest backup to keep. That is the newest one done by before_ms, because all later times
 * have to stay restorable.
 */
static size_t
first_to_keep(const Backups *all, uint64_t before_ms)
{
	size_t first = 0;

	while (first + 1 < all->n && all->b[first + 1].done_ms <= before_ms)
		first++;
	return first;
}

/* ---- shards */

/*
 * Returns the oldest set to keep: the last complete one that began by before_ms, or else the oldest complete one.
 * Returns NULL if none is complete.
 */
static const BackupSet *
first_set_to_keep(const Sets *s, uint64_t before_ms)
{
	size_t n;
	const BackupSet *set = sets_list(s, &n), *found = NULL;

	for (size_t i = 0; i < n; i++)
		if ((found == NULL || set[i].since_ms <= before_ms) && set_is_complete(s, &set[i], false))
			found = &set[i];
	return found;
}

/*
 * Lowers *first to the oldest backup that the sets from `from` on need. Returns false if none of them has this shard.
 */
static bool
keep_for_sets(const Sets *s, const BackupSet *from, const Backups *all, size_t *first)
{
	size_t n;
	const ShardFolder *own = sets_folders(s, &n);
	const BackupSet *end = sets_list(s, &n);
	bool member = false;

	for (end += n; from < end; from++) {
		const SetMember *m = set_member(from, own->cluster_id);
		const BackupEnd *base = m != NULL ? set_base(own, m, false) : NULL;

		member = member || m != NULL;
		while (base != NULL && *first > 0 && strcmp(all->b[*first].id, base->id) > 0)
			--*first;
	}
	return member;
}

static Status
remove_sets(const Repo *r, const Sets *s, const BackupSet *keep)
{
	char name[SET_NAME_MAX], path[FS_PATH_MAX];
	size_t n;

	for (const BackupSet *set = sets_list(s, &n); set < keep; set++) {
		set_file_name(set, name);
		repo_path(r, REPO_SETS, name, path);
		KV_TRY(r->store->remove(path));
	}
	return ST_OK;
}

static Status
remove_if_backup(void *repo, const char *name)
{
	const Repo *r = repo;
	char dir[FS_PATH_MAX];

	repo_backup_dir(r, name, dir);
	if (backup_is_id(name) && r->store->is_published(dir))
		return remove_backup(r, name);
	return strcmp(name, REPO_UNFINISHED) == 0 ? repo_remove_own(dir) : remove_if_unpublished(repo, name);
}

/*
 * Removes all of a shard's folder except foreign files. The sets go last, so that after an interruption they tell the
 * next expiry to continue.
 */
static Status
remove_shard(Repo *r, const Backups *all, uint64_t *bytes)
{
	static const char *const names[] = { REPO_LOG, REPO_INCOMING, REPO_FILES, REPO_BACKUPS, REPO_SETS };
	char path[FS_PATH_MAX];

	KV_TRY(archive_check_idle(r));
	KV_TRY(remove_files(r, all, all->n, bytes));
	repo_path(r, REPO_BACKUPS, "", path);
	KV_TRY(store_list(path, remove_if_backup, r));
	KV_TRY(r->store->sync(r->root));
	repo_close(r);
	for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
		repo_path(r, names[i], "", path);
		KV_TRY(repo_remove_own(path));
		KV_TRY(r->store->sync(r->root));
	}
	repo_path(r, REPO_LOCK, "", path);
	KV_TRY(r->store->remove(path));
	KV_TRY(r->store->sync(r->root));
	/* A failure is ignored: foreign files may be left in the folder, and a remote store needs no rmdir. */
	(void) !fs_rmdir(r->root);
	return ST_OK;
}

static Status
remove_before(Repo *r, const Backups *all, size_t first, size_t *backups, uint64_t *bytes)
{
	char path[FS_PATH_MAX];

	repo_path(r, REPO_BACKUPS, "", path);
	KV_TRY(store_list(path, remove_if_unpublished, r));
	for (*backups = 0; *backups < first; ++*backups)
		KV_TRY(remove_backup(r, all->b[*backups].id));
	KV_TRY(remove_files(r, all, first, bytes));
	KV_TRY(remove_log(r, &all->b[first], bytes));
	return r->store->sync(r->root);
}

/* Returns CORRUPT if the backup `first`, which is to replace all older ones, is damaged while an older one is not. */
static Status
check_successor(const Repo *r, const Backups *all, size_t first)
{
	char why[STATUS_DETAIL_MAX];
	Status st = backup_check_frame(r, &all->b[first]);

	if (st != ST_CORRUPT)
		return st;
	(void) snprintf(why, sizeof why, "%s", status_detail());
	for (size_t i = first; i-- > 0;)
		if (backup_check_frame(r, &all->b[i]) != ST_CORRUPT)
			return status_fail(st, "the backups before %s are kept: %s", all->b[first].id, why);
	return ST_OK;
}

static Status
expire(Repo *r, const Backups *all, const Sets *s, uint64_t before_ms, size_t *backups, uint64_t *bytes)
{
	size_t first = first_to_keep(all, before_ms), n;
	const BackupSet *keep = first_set_to_keep(s, before_ms);

	/* This shard was removed from the cluster. */
	if (keep != NULL && !keep_for_sets(s, keep, all, &first)) {
		if (keep->since_ms > before_ms || sets_folders(s, &n)->newest_ms > before_ms)
			return ST_OK;
		*backups = all->n;
		return remove_shard(r, all, bytes);
	}
	/* Backups of an older kvctl may be the only ones that belong together. */
	if (keep == NULL && s->sharded)
		return ST_OK;
	if (first > 0)
		KV_TRY(check_successor(r, all, first));
	if (keep != NULL)
		KV_TRY(remove_sets(r, s, keep));
	return remove_before(r, all, first, backups, bytes);
}

Status
repo_expire(Repo *r, uint64_t before_ms, size_t *backups, uint64_t *bytes, bool *gone)
{
	Sets sets = { .sharded = false };
	Backups all;
	Status st = read_all(r, &all);

	*backups = 0;
	*bytes = 0;
	if (st == ST_OK)
		st = sets_of_shard(r, &sets);
	if (st == ST_OK && all.n > 0)
		st = expire(r, &all, &sets, before_ms, backups, bytes);
	*gone = all.n > 0 && *backups == all.n;
	sets_free(&sets);
	free_all(&all);
	return st;
}

Status
repo_withdraw(const char *root, const char *id)
{
	Sets sets;
	size_t n;
	Status st = sets_of_root(root, &sets);
	const ShardFolder *f = sets_folders(&sets, &n);

	for (size_t i = 0; st == ST_OK && i < n && sets_named(&sets, id) == NULL; i++) {
		Repo r;

		st = repo_open_to_write(&r, f[i].repo.root);
		if (st == ST_OK) {
			st = remove_backup(&r, id);
			if (st == ST_OK)
				st = r.store->sync(r.root);
			repo_close(&r);
		}
		/* NOT_FOUND means that the shard was added later. */
		st = st == ST_NOT_FOUND ? ST_OK : st;
	}
	sets_free(&sets);
	return st;
}
