/*
 * verify.c - is every byte of a repository as it was written?
 *
 * Damage in a folder of backups (a *repository*) should show before a restore needs it. So each file is compared with
 * the size and checksum that its backup has recorded, and the archived log is read record by record. A file that
 * backups share is read once. The check continues after damage, so that one run reports all damaged files.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup_internal.h"
#include "common/crc32c.h"

#define PIECE 1048576

static Status
sum_pieces(int fd, const BackupProgress *p, uint64_t *bytes, uint32_t *crc)
{
	static uint8_t piece[PIECE];
	size_t got;

	*bytes = 0;
	*crc = 0;
	do {
		KV_TRY(fs_pread(fd, piece, sizeof piece, *bytes, &got));
		*crc = crc32c(*crc, piece, got);
		*bytes += got;
		if (p != NULL && got > 0)
			KV_TRY(p->step(p->arg, got));
	} while (got == sizeof piece);
	return ST_OK;
}

Status
backup_file_sum(const char *path, const BackupProgress *p, uint64_t *bytes, uint32_t *crc)
{
	Status st, closed;
	int fd;

	KV_TRY(store_open(path, &fd));
	st = sum_pieces(fd, p, bytes, crc);
	closed = fs_close(fd);
	return st != ST_OK ? st : closed;
}

static Status
is_missing(const char *path, const Backup *b)
{
	return status_fail(ST_CORRUPT, "\"%s\", which backup %s needs, is missing", path, b->id);
}

static Status
has_other_size(const char *path, uint64_t bytes, const BackupFile *f)
{
	return status_fail(ST_CORRUPT, "\"%s\" is damaged: it has %llu bytes instead of %llu", path,
					   (unsigned long long) bytes, (unsigned long long) f->bytes);
}

Status
backup_file_damaged(const char *path)
{
	return status_fail(ST_CORRUPT, "\"%s\" is damaged: its checksum is wrong", path);
}

static Status
check_file(const Repo *r, const Backup *b, const BackupFile *f, const BackupProgress *p)
{
	char path[FS_PATH_MAX];
	uint64_t bytes;
	uint32_t crc;
	Status st;

	backup_file_path(r, b, f->name, path);
	st = backup_file_sum(path, p, &bytes, &crc);
	if (st == ST_NOT_FOUND)
		return is_missing(path, b);
	KV_TRY(st);
	if (bytes != f->bytes)
		return has_other_size(path, bytes, f);
	return crc == f->crc ? ST_OK : backup_file_damaged(path);
}

/*
 * Checks that the file LIST describes the same state as BACKUP, and that the backup has each table and value file that
 * it names.
 */
static Status
check_list(const Repo *r, const Backup *b)
{
	char dir[FS_PATH_MAX], path[FS_PATH_MAX];
	TransferList *list;
	TransferSum sum;
	size_t next = 0;
	Status st = ST_OK;

	backup_file_path(r, b, BACKUP_LIST, dir);
	KV_TRY(r->store->fetch(dir, path));
	(void) store_split(path, dir);
	KV_TRY(transfer_list_read(dir, &list));
	transfer_list_sum(list, &sum);
	if (sum.flushed != b->flushed || sum.term != b->term || sum.files + 2 != b->nfiles)
		st = status_fail(ST_CORRUPT, "the files of backup %s do not belong together", b->id);
	for (uint64_t i = 0; st == ST_OK && i < sum.files; i++) {
		TransferFile f = transfer_list_file(list, i);
		const BackupFile *known;

		transfer_fetched_path("", &f, path, sizeof path);
		/* BACKUP usually has the files in the order of the list, with LIST and LOG before or after them. */
		known = &b->files[next];
		if (strcmp(known->name, path + 1) != 0)
			known = backup_find(b, path + 1);
		if (known == NULL || known->bytes != f.bytes)
			st = status_fail(ST_CORRUPT, "backup %s does not have %s, which its list of tables names", b->id,
							 path + 1);
		else
			next = known + 1 < b->files + b->nfiles ? (size_t) (known + 1 - b->files) : 0;
	}
	transfer_list_free(list);
	return st;
}

static Status
check_log(const Repo *r, const Backup *b)
{
	char path[FS_PATH_MAX];
	LogFile f;
	Status st;

	backup_file_path(r, b, BACKUP_LOG, path);
	KV_TRY(wal_offline(&b->control));
	KV_TRY(log_file_read(path, &f));
	st = log_file_pass(&f, WAL_LSN_MAX, WAL_LSN_MAX);
	if (st == ST_OK)
		st = f.from.at == b->flushed && f.from.term == b->term && f.now.at == b->end &&
					 f.now.term == b->end_term
				 ? ST_OK
				 : status_fail(ST_CORRUPT, "\"%s\" is not the log of this backup", path);
	log_file_end(&f);
	return st;
}

/* Returns CORRUPT if a table or value file is missing, or has another size than `f` says. */
static Status
check_size(const Repo *r, const Backup *b, const BackupFile *f)
{
	char path[FS_PATH_MAX];
	uint64_t bytes = 0;
	Status st;

	backup_file_path(r, b, f->name, path);
	st = r->store->size(path, &bytes);
	if (st == ST_NOT_FOUND)
		return is_missing(path, b);
	KV_TRY(st);
	return bytes == f->bytes ? ST_OK : has_other_size(path, bytes, f);
}

Status
backup_check_sizes(const Repo *r, const Backup *b)
{
	for (size_t i = 0; i < b->nfiles; i++)
		if (strchr(b->files[i].name, '.') != NULL)
			KV_TRY(check_size(r, b, &b->files[i]));
	return ST_OK;
}

Status
backup_check_frame(const Repo *r, const Backup *b)
{
	KV_TRY(backup_check_sizes(r, b));
	for (size_t i = 0; i < b->nfiles; i++)
		if (strchr(b->files[i].name, '.') == NULL)
			KV_TRY(check_file(r, b, &b->files[i], NULL));
	KV_TRY(check_list(r, b));
	return check_log(r, b);
}

Status
backup_check_files(const Repo *r, const Backup *b)
{
	for (size_t i = 0; i < b->nfiles; i++)
		KV_TRY(check_file(r, b, &b->files[i], NULL));
	return ST_OK;
}

/* ---- all of a repository */

typedef struct Verify {
	const Repo *repo;
	const BackupProgress *progress;
	void (*finding)(void *arg, const char *text);
	void *arg;
	BackupFile *seen; /* The files that were read for earlier backups, sorted by name. */
	size_t nseen, found;
} Verify;

static int
name_order(const void *a, const void *b)
{
	return strcmp(((const BackupFile *) a)->name, ((const BackupFile *) b)->name);
}

/*
 * If `st` means damage, reports it as a finding and returns OK, so that the check continues. The operator removes
 * damaged files, so other failures end the check instead: an unreachable store, a file of a newer release, or one that
 * this user may not read.
 */
static Status
report_damage(Verify *v, Status st)
{
	KV_TRY(store_failure());
	if (st != ST_CORRUPT && (st != ST_IO_ERROR || errno == EACCES))
		return st;
	v->found++;
	v->finding(v->arg, status_detail());
	return ST_OK;
}

static Status
remember(Verify *v, const Backup *b)
{
	size_t n = v->nseen + b->nfiles;
	BackupFile *more = realloc(v->seen, (n + 1) * sizeof *more);

	if (more == NULL)
		return status_fail(ST_OUT_OF_MEMORY, "no memory for the names of %zu files", n);
	if (b->nfiles > 0)
		memcpy(more + v->nseen, b->files, b->nfiles * sizeof *more);
	qsort(more, n, sizeof *more, name_order);
	v->seen = more;
	v->nseen = 0;
	for (size_t i = 0; i < n; i++)
		if (i == 0 || strcmp(more[i].name, more[v->nseen - 1].name) != 0)
			more[v->nseen++] = more[i];
	return ST_OK;
}

static Status
verify_backup(Verify *v, const char *id)
{
	char dir[FS_PATH_MAX];
	Backup b;
	size_t before = v->found;
	Status st;

	repo_backup_dir(v->repo, id, dir);
	st = backup_read(dir, &b);
	if (st != ST_OK) {
		backup_free(&b);
		return report_damage(v, st == ST_NOT_FOUND ? ST_CORRUPT : st);
	}
	st = backup_expect(v->repo, &b, v->seen, v->nseen);
	for (size_t i = 0; st == ST_OK && i < b.nfiles; i++) {
		const BackupFile *f = &b.files[i], *known = NULL;

		if (strchr(f->name, '.') != NULL && v->nseen > 0)
			known = bsearch(f, v->seen, v->nseen, sizeof *f, name_order);
		if (known == NULL || known->crc != f->crc || known->bytes != f->bytes)
			st = report_damage(v, check_file(v->repo, &b, f, v->progress));
	}
	if (st == ST_OK && v->found == before)
		st = report_damage(v, check_list(v->repo, &b));
	if (st == ST_OK && v->found == before)
		st = report_damage(v, check_log(v->repo, &b));
	if (st == ST_OK)
		st = remember(v, &b);
	backup_free(&b);
	return st;
}

/* Checks each record in each file of the archive. */
static Status
verify_archive(Verify *v, const ArchiveIndex *x)
{
	KV_TRY(archive_expect(v->repo, x, 0));
	for (size_t i = 0; i < x->n; i++) {
		char path[FS_PATH_MAX];
		LogFile f;
		Status st;

		archive_file_path(v->repo, x->files[i].from, path);
		st = log_file_read(path, &f);
		if (st != ST_OK) {
			KV_TRY(report_damage(v, st));
			continue;
		}
		st = log_file_pass(&f, WAL_LSN_MAX, i + 1 == x->n ? x->synced : WAL_LSN_MAX);
		log_file_end(&f);
		KV_TRY(st == ST_OK ? ST_OK : report_damage(v, st));
		KV_TRY(v->progress->step(v->progress->arg, x->files[i].end - x->files[i].from));
	}
	return ST_OK;
}

static Status
verify_set(void *arg, const char *name)
{
	Verify *v = arg;
	BackupSet set;
	Status st;

	if (!set_is_file_name(name))
		return ST_OK;
	st = set_read(v->repo, name, &set);
	if (st == ST_OK)
		set_free(&set);
	return report_damage(v, st);
}

static Status
verify_sets(Verify *v)
{
	char path[FS_PATH_MAX];
	Status st;

	repo_path(v->repo, REPO_SETS, "", path);
	st = store_list(path, verify_set, v);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
repo_verify(const Repo *r, const BackupProgress *p, void (*finding)(void *arg, const char *text), void *arg,
			size_t *found)
{
	Verify v = { .repo = r, .progress = p, .finding = finding, .arg = arg };
	ArchiveIndex x = { .n = 0 };
	Buf ids = { 0 };
	const char *id;
	Backup newest;
	size_t n;
	Status st = repo_backups(r, &ids, &n);

	id = (const char *) ids.data;
	for (size_t i = 0; st == ST_OK && i < n; i++, id += strlen(id) + 1)
		st = verify_backup(&v, id);
	if (st == ST_OK)
		st = verify_sets(&v);
	if (st == ST_OK)
		st = report_damage(&v, archive_index(r, &x));
	if (st == ST_OK && x.n == 0)
		st = report_damage(&v, archive_check_whole(r, &x, 0));
	/* This check needs a backup. Any backup has the seed of the archive's checksums. */
	if (st == ST_OK && x.n > 0 && n > 0) {
		Lsn last = x.files[x.n - 1].from;

		st = repo_find(r, NULL, &newest);
		/* A backup bridges a gap before it, but the archive cannot continue without its last file. */
		if (st == ST_OK)
			st = report_damage(&v, archive_check_whole(r, &x, newest.end < last ? newest.end : last));
		if (st == ST_OK)
			st = wal_offline(&newest.control);
		if (st == ST_OK)
			st = verify_archive(&v, &x);
		backup_free(&newest);
	}
	archive_index_free(&x);
	buf_free(&ids);
	free(v.seen);
	*found = v.found;
	return st;
}
