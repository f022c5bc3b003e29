/*
 * sets.c - reads the sets of several shards' folders, and says which of them can be restored.
 *
 * Each shard is backed up into a folder of its own, while keys can move between shards. A *set* records which of those
 * backups fit together (backup/set.h). It is of use only while the folders still have what it names.
 *
 * Every shard that is restored comes to the same answer: it looks at the same folders and applies the same rules. A
 * folder that was copied elsewhere has its own sets to go by.
 */
#include <stdio.h>
#include <stdlib.h>

#include "backup_internal.h"

static void
free_folder(ShardFolder *f)
{
	buf_free(&f->backups.buf);
	archive_index_free(&f->index);
}

void
sets_free(Sets *s)
{
	BackupSet *set = s->sets.items;
	ShardFolder *folder = s->folders.items;

	for (size_t i = 0; i < ARRAY_COUNT(s->sets); i++)
		set_free(&set[i]);
	for (size_t i = 0; i < ARRAY_COUNT(s->folders); i++)
		free_folder(&folder[i]);
	buf_free(&s->sets.buf);
	buf_free(&s->folders.buf);
}

const ShardFolder *
sets_folder(const Sets *s, const uint8_t cluster_id[16])
{
	size_t n;
	const ShardFolder *f = sets_folders(s, &n);

	for (size_t i = 0; i < n; i++)
		if (memcmp(f[i].cluster_id, cluster_id, sizeof f[i].cluster_id) == 0)
			return &f[i];
	return NULL;
}

/* ---- one folder */

/*
 * Adds the backup `id` to the folder's list. A damaged one is listed, too, because a restore must report it and not
 * skip it.
 */
static Status
add_backup(ShardFolder *f, const char *id, bool *sharded)
{
	BackupEnd e = { .in_set_only = true };
	char dir[FS_PATH_MAX];
	Backup b;

	snprintf(e.id, sizeof e.id, "%s", id);
	repo_backup_dir(&f->repo, id, dir);
	if (backup_read(dir, &b) == ST_OK) {
		memcpy(f->cluster_id, b.control.cluster_id, sizeof f->cluster_id);
		e.end = b.end;
		e.in_set_only = b.shard != 0 || passing_marked(&f->repo, id);
		f->newest_ms = b.done_ms;
		*sharded = *sharded || b.shard != 0;
		f->shard = b.shard != 0 ? b.shard : f->shard;
	}
	backup_free(&b);
	return buf_append(&f->backups.buf, &e, sizeof e);
}

/*
 * Reads the backups and the archive's index of one folder. A damaged STATE is left for the code that reads the log to
 * report.
 */
static Status
read_folder(const Repo *r, ShardFolder *f, bool *sharded)
{
	Buf ids = { 0 };
	size_t n;
	Status st = repo_backups(r, &ids, &n);
	const char *id = (const char *) ids.data;

	*f = (ShardFolder){ .repo = *r };
	f->repo.lock = -1;
	for (size_t i = 0; st == ST_OK && i < n; i++, id += strlen(id) + 1)
		st = add_backup(f, id, sharded);
	buf_free(&ids);
	if (st == ST_OK && archive_index(r, &f->index) != ST_OK)
		archive_index_free(&f->index);
	if (f->index.until_ms > f->newest_ms)
		f->newest_ms = f->index.until_ms;
	return st;
}

/* Adds a set to `s`, which takes over its memory. Of two versions of one set, the one that ends later stays. */
static Status
add_set(Sets *s, BackupSet *set)
{
	BackupSet *known = s->sets.items;
	char name[SET_NAME_MAX], other[SET_NAME_MAX];
	Status st;

	set_file_name(set, name);
	for (size_t i = 0; i < ARRAY_COUNT(s->sets); i++) {
		if (known[i].since_ms != set->since_ms)
			continue;
		set_file_name(&known[i], other);
		if (strcmp(name, other) != 0)
			continue;
		if (set->until_ms > known[i].until_ms) {
			set_free(&known[i]);
			known[i] = *set;
		} else {
			set_free(set);
		}
		return ST_OK;
	}
	st = buf_append(&s->sets.buf, set, sizeof *set);
	if (st != ST_OK)
		set_free(set);
	return st;
}

typedef struct Reading {
	const Repo *repo;
	Sets *into;
	bool strict; /* A damaged set file is a failure, instead of being skipped. */
} Reading;

static Status
read_set(void *arg, const char *name)
{
	const Reading *r = arg;
	BackupSet set;
	Status st;

	if (!set_is_file_name(name))
		return ST_OK;
	st = set_read(r->repo, name, &set);
	if (st == ST_OK)
		return add_set(r->into, &set);
	return st == ST_NOT_FOUND || (st == ST_CORRUPT && !r->strict) ? ST_OK : st;
}

/* Reads one folder and its sets into *out, which has to be empty. With `strict`, a damaged set file is a failure. */
static Status
read_one(const Repo *r, bool strict, Sets *out)
{
	char path[FS_PATH_MAX];
	ShardFolder f;
	Status st = read_folder(r, &f, &out->sharded);

	if (st == ST_OK)
		st = buf_append(&out->folders.buf, &f, sizeof f);
	if (st != ST_OK) {
		free_folder(&f);
		return st;
	}
	repo_path(r, REPO_SETS, "", path);
	st = store_list(path, read_set, &(Reading){ r, out, strict });
	out->sharded = out->sharded || out->sets.buf.len > 0;
	return st == ST_NOT_FOUND ? ST_OK : st;
}

/* ---- several folders */

static bool
mentions(const Sets *s, const uint8_t cluster_id[16])
{
	size_t n;
	const BackupSet *set = sets_list(s, &n);

	for (size_t i = 0; i < n; i++)
		if (set_member(&set[i], cluster_id) != NULL)
			return true;
	return false;
}

/*
 * Moves the folder and the sets of `one` into `all`. Of two copies of a shard's folder the newer one counts, but `own`
 * is never replaced.
 */
static Status
merge(Sets *all, Sets *one, const ShardFolder *own)
{
	ShardFolder *f = one->folders.items;
	const ShardFolder *same_cluster = sets_folder(all, f->cluster_id);
	BackupSet *set = one->sets.items;

	if (same_cluster != NULL && (same_cluster == own || same_cluster->newest_ms >= f->newest_ms))
		return ST_OK;
	if (same_cluster != NULL) {
		ShardFolder *slot = all->folders.items;

		slot += same_cluster - slot;
		free_folder(slot);
		*slot = *f;
	} else {
		KV_TRY(buf_append(&all->folders.buf, f, sizeof *f));
	}
	one->folders.buf.len = 0;
	all->sharded = all->sharded || one->sharded;
	while (one->sets.buf.len > 0) {
		one->sets.buf.len -= sizeof *set;
		KV_TRY(add_set(all, &set[ARRAY_COUNT(one->sets)]));
	}
	return ST_OK;
}

static void
record_unrelated(Sets *all, const Sets *one)
{
	size_t n;
	const BackupSet *set = sets_list(one, &n);

	for (size_t i = 0; i < n; i++)
		if (set[i].until_ms > all->unrelated_ms)
			all->unrelated_ms = set[i].until_ms;
}

/*
 * Adds the folder `path` and its sets to `all`. With `related`, it does so only if a set links that folder with the
 * first one of `all`, and ignores a folder that cannot be read.
 */
static Status
add_part(Sets *all, const char *path, bool related)
{
	size_t n;
	const ShardFolder *own = related ? sets_folders(all, &n) : NULL, *other;
	Sets one = { .sharded = false };
	Repo r;
	Status st = repo_open(&r, path);

	if (st == ST_OK)
		st = read_one(&r, false, &one);
	other = sets_folders(&one, &n);
	if (st != ST_OK)
		st = related ? ST_OK : st;
	else if (other->backups.buf.len > 0 &&
			 (!related || mentions(all, other->cluster_id) || mentions(&one, own->cluster_id)))
		st = merge(all, &one, own);
	else
		record_unrelated(all, &one);
	sets_free(&one);
	return st;
}

static Status
add_parts(Sets *all, const char *root, bool related)
{
	char path[FS_PATH_MAX], name[FS_PATH_MAX] = "";

	while (repo_next_part(root, name, path))
		KV_TRY(add_part(all, path, related));
	return ST_OK;
}

/*
 * Orders two sets by the log position of their first shard, and otherwise by time. Positions come first because the
 * clocks of two machines may differ.
 */
static int
set_order(const void *x, const void *y)
{
	const BackupSet *a = x, *b = y;
	size_t n;
	const SetMember *first = set_members(a, &n), *same = set_member(b, first->cluster_id);

	if (same != NULL && same->to != first->to)
		return first->to < same->to ? -1 : 1;
	return (a->until_ms > b->until_ms) - (a->until_ms < b->until_ms);
}

static void
sort_sets(Sets *s)
{
	if (s->sets.buf.len > 0)
		qsort(s->sets.buf.data, ARRAY_COUNT(s->sets), sizeof(BackupSet), set_order);
}

Status
sets_of_shard(const Repo *r, Sets *out)
{
	char parent[FS_PATH_MAX];

	*out = (Sets){ .sharded = false };
	KV_TRY(read_one(r, true, out));
	repo_parent(r, parent);
	if (out->sharded)
		KV_TRY(add_parts(out, parent, true));
	sort_sets(out);
	/* Folders that could not be read were skipped, so report that failure now. */
	return store_failure();
}

Status
sets_of_root(const char *root, Sets *out)
{
	*out = (Sets){ .sharded = false };
	KV_TRY(add_parts(out, root, false));
	sort_sets(out);
	return store_failure();
}

/* ---- which can be restored */

const BackupEnd *
set_base(const ShardFolder *f, const SetMember *m, bool alone)
{
	const BackupEnd *b = f->backups.items;

	for (size_t i = ARRAY_COUNT(f->backups); i-- > 0;) {
		Lsn reach = alone ? b[i].end : archive_reaches(&f->index, b[i].end);

		if (m->backup[0] != '\0' ? strcmp(b[i].id, m->backup) == 0 : b[i].end <= m->to && reach >= m->from)
			return &b[i];
	}
	return NULL;
}

bool
set_is_complete(const Sets *s, const BackupSet *set, bool alone)
{
	size_t n;
	const SetMember *m = set_members(set, &n);

	for (size_t i = 0; i < n; i++) {
		const ShardFolder *f = sets_folder(s, m[i].cluster_id);

		if (f != NULL && set_base(f, &m[i], alone) == NULL)
			return false;
	}
	return true;
}

static bool
has_newer_without_set(const Sets *s, const BackupSet *set)
{
	size_t n;
	const SetMember *m = set_members(set, &n);

	for (size_t i = 0; i < n; i++) {
		const ShardFolder *f = sets_folder(s, m[i].cluster_id);
		const BackupEnd *b = f != NULL ? f->backups.items : NULL;

		for (size_t k = 0; b != NULL && k < ARRAY_COUNT(f->backups); k++)
			if (!b[k].in_set_only && b[k].end > m[i].to)
				return true;
	}
	return false;
}

const BackupSet *
sets_newest(const Sets *s, bool alone)
{
	size_t n;
	const BackupSet *set = sets_list(s, &n);

	while (n-- > 0)
		if (set_is_complete(s, &set[n], alone))
			return has_newer_without_set(s, &set[n]) ? NULL : &set[n];
	return NULL;
}

static bool
has_id(const BackupSet *set, const char *id)
{
	size_t n;
	const SetMember *m = set_members(set, &n);

	for (size_t i = 0; i < n; i++)
		if (id[0] != '\0' && strncmp(m[i].backup, id, strlen(id)) == 0)
			return true;
	return false;
}

const BackupSet *
sets_named(const Sets *s, const char *id)
{
	size_t n, matches = 0;
	const BackupSet *set = sets_list(s, &n), *found = NULL;

	for (size_t i = 0; i < n; i++)
		if (has_id(&set[i], id)) {
			found = &set[i];
			matches++;
		}
	return matches == 1 ? found : NULL;
}
