/*
 * unpack.c - the files of a backup into a folder, for a restore.
 *
 * A restore has to notice damage, and should run at the speed of the disk. So each file is read only once: its checksum
 * is computed during the copy, and compared with the backup's manifest, BACKUP. While one file is copied, another
 * process syncs the one before, so that the disk always has something to write. A file that was downloaded from remote
 * storage is hard-linked instead of copied, where that is possible. For a temporary copy, the files of a folder are
 * linked, too, and are not read at all.
 */
#include <stdio.h>

#include "backup_internal.h"
#include "common/crc32c.h"
#include "common/kv_assert.h"
#include "port/beside.h"

#define PIECE                                                                                                \
	524288 /* A piece of this size is still in the CPU's cache when it is checksummed and written. */
#define WRITEBACK (16 * PIECE)

typedef struct Unpack {
	const Repo *repo;
	const Backup *backup;
	const char *to;
	const BackupProgress *progress;
	bool links; /* Tables and value files are linked instead of copied, for backup_link(). */
	Beside sync;
	int last; /* The descriptor of the file that a child is syncing, or -1 if there is none. */
	char last_path[FS_PATH_MAX];
} Unpack;

static Status
sync_file(void *arg)
{
	return fs_sync(((const Unpack *) arg)->last);
}

/* Waits until the previous file is synced, and closes it. */
static Status
settle(Unpack *u)
{
	Status st = beside_wait(&u->sync), closed;

	if (u->last < 0)
		return st;
	closed = fs_close(u->last);
	u->last = -1;
	st = st != ST_OK ? st : closed;
	return st == ST_OK ? ST_OK : status_prefix(st, "writing %s", u->last_path);
}

/* Copies a file, and computes its checksum. If `from` equals `to`, the bytes are there already, and are only read. */
static Status
copy_pieces(const Unpack *u, int from, int to, uint32_t *crc)
{
	static uint8_t piece[PIECE];
	uint64_t at = 0, flushed = 0;
	size_t got;

	*crc = 0;
	do {
		KV_TRY(fs_pread(from, piece, sizeof piece, at, &got));
		*crc = crc32c(*crc, piece, got);
		if (from != to)
			KV_TRY(fs_pwrite(to, piece, got, at));
		at += got;
		if (at - flushed >= WRITEBACK) {
			KV_TRY(fs_writeback(to, flushed, at - flushed));
			flushed = at;
		}
		KV_TRY(u->progress->step(u->progress->arg, got));
	} while (got == sizeof piece);
	return ST_OK;
}

/*
 * Hard-links a downloaded copy to `to`, and returns whether it did. It never links a file of a local repository, or a
 * download to which rclone's settings gave another mode or owner.
 */
static bool
link_download(const char *from, const char *local, const char *to)
{
	long owner;

	return strcmp(local, from) != 0 && !fs_open_to_others(local) && !fs_owned_by_another(local, &owner) &&
		   fs_link(local, to) == ST_OK;
}

/*
 * Copies a file of the backup to `to`, and computes its checksum. The new file stays open in *out, and is not synced.
 */
static Status
copy_file(const Unpack *u, const char *from, const char *to, uint32_t *crc, int *out)
{
	char local[FS_PATH_MAX];
	Status st, closed;
	bool linked;
	int in;

	KV_TRY(store_of(from)->fetch(from, local));
	KV_TRY(fs_open(local, FS_READ, &in));
	linked = link_download(from, local, to);
	st = fs_open(to, linked ? FS_WRITE : FS_CREATE_NEW, out);
	if (st == ST_OK) {
		st = copy_pieces(u, linked ? *out : in, *out, crc);
		if (st != ST_OK && fs_close(*out) != ST_OK)
			/* A failure to close is ignored, because the earlier failure is reported. */
			(void) status_detail();
	}
	closed = fs_close(in);
	return st != ST_OK ? status_prefix(st, "copying \"%s\" to %s", from, to) : closed;
}

/*
 * Links `from` to `to`, and returns whether that has worked. A hard link keeps the file even if its backup expires
 * meanwhile. But in another user's directory it makes a symbolic link, because root gives the files there to that user,
 * which would change the backup's own file.
 */
static bool
link_file(const char *from, const char *to)
{
	long owner;

	return (!fs_owned_by_another(".", &owner) && fs_link(from, to) == ST_OK) || fs_symlink(from, to) == ST_OK;
}

static Status
unpack_file(Unpack *u, const BackupFile *f)
{
	char from[FS_PATH_MAX], to[FS_PATH_MAX];
	uint32_t crc = 0;
	int out;

	backup_file_path(u->repo, u->backup, f->name, from);
	if ((size_t) snprintf(to, sizeof to, "%s/%s", u->to, f->name) >= sizeof to)
		return status_fail(ST_INTERNAL, "path too long: %s/%s", u->to, f->name);
	if (u->links && strcmp(f->name, BACKUP_LIST) != 0 && link_file(from, to))
		return u->progress->step(u->progress->arg, f->bytes);
	KV_TRY(copy_file(u, from, to, &crc, &out));
	if (crc != f->crc) {
		KV_TRY(fs_close(out));
		return backup_file_damaged(from);
	}
	KV_TRY(settle(u));
	u->last = out;
	snprintf(u->last_path, sizeof u->last_path, "%s", to);
	return beside_start(&u->sync, sync_file, u);
}

static Status
unpack_all(const Repo *r, const Backup *b, const char *to, const BackupProgress *p, bool links)
{
	Unpack u = { .repo = r, .backup = b, .to = to, .progress = p, .links = links, .last = -1 };
	Status st = backup_expect(r, b, NULL, 0);

	for (size_t i = 0; st == ST_OK && i < b->nfiles; i++)
		if (strcmp(b->files[i].name, BACKUP_LOG) != 0)
			st = unpack_file(&u, &b->files[i]);
	if (st == ST_OK)
		st = settle(&u);
	beside_end(&u.sync);
	if (u.last >= 0 && fs_close(u.last) != ST_OK)
		/* A failure to close is ignored, because the earlier failure is reported. */
		(void) status_detail();
	return st;
}

Status
backup_unpack(const Repo *r, const Backup *b, const char *to, const BackupProgress *p)
{
	return unpack_all(r, b, to, p, false);
}

bool
backup_can_link(const Repo *r)
{
	return r->store == &store_folder;
}

Status
backup_link(const Repo *r, const Backup *b, const char *to, const BackupProgress *p)
{
	KV_ASSERT(backup_can_link(r) && r->root[0] == '/');
	return unpack_all(r, b, to, p, true);
}
