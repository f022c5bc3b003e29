/*
 * tar.c - one backup as a tar archive (ustar, POSIX.1-1988): unpacked, it is a folder with this backup alone.
 *
 * So a backup can travel as one stream. Each file is compared with the backup's list, BACKUP, on the way. A mismatch
 * ends the archive with an error, because its reader would not notice the damage.
 */
#include <stdio.h>

#include "backup_internal.h"
#include "common/crc32c.h"

#define BLOCK TAR_BLOCK
#define PIECE 1048576
/* The size field of a tar header has eleven octal digits, so a file has to be smaller than this. */
#define SIZE_MAX_TAR (UINT64_C(1) << 33)

typedef struct Tar {
	const Repo *repo;
	const Backup *b;
	const BackupSink *to;
} Tar;

Status
tar_head(const char *name, uint64_t bytes, uint64_t time_ms, char h[TAR_BLOCK])
{
	unsigned sum = 0;

	memset(h, 0, BLOCK);
	if (bytes >= SIZE_MAX_TAR)
		return status_fail(ST_OUT_OF_RANGE,
						   "%s is too large for a tar archive (8 GB): copy the folder instead", name);
	snprintf(h, 100, "%s", name);
	snprintf(h + 100, 8, "%07o", 0600u);
	snprintf(h + 108, 8, "%07o", 0u);
	snprintf(h + 116, 8, "%07o", 0u);
	snprintf(h + 124, 12, "%011llo", (unsigned long long) bytes);
	snprintf(h + 136, 12, "%011llo", (unsigned long long) (time_ms / 1000 % SIZE_MAX_TAR));
	memset(h + 148, ' ', 8);
	h[156] = '0';
	memcpy(h + 257, "ustar\00000", 8);
	for (size_t i = 0; i < BLOCK; i++)
		sum += (unsigned char) h[i];
	snprintf(h + 148, 8, "%06o", sum);
	return ST_OK;
}

static Status
put_head(const Tar *t, const char *name, uint64_t bytes)
{
	char h[BLOCK];

	KV_TRY(tar_head(name, bytes, t->b->done_ms, h));
	return t->to->write(t->to->arg, h, sizeof h);
}

static Status
put_pieces(const Tar *t, int fd, uint64_t *bytes, uint32_t *crc)
{
	static uint8_t piece[PIECE];
	static const uint8_t zeros[BLOCK];
	size_t got;

	*bytes = 0;
	*crc = 0;
	do {
		KV_TRY(fs_pread(fd, piece, sizeof piece, *bytes, &got));
		*crc = crc32c(*crc, piece, got);
		*bytes += got;
		KV_TRY(t->to->write(t->to->arg, piece, got));
	} while (got == sizeof piece);
	return t->to->write(t->to->arg, zeros, (size_t) (BLOCK - *bytes % BLOCK) % BLOCK);
}

/*
 * Writes the file `path` to the archive as `name`, and compares it with its entry `f`. `f` is NULL for BACKUP itself,
 * which was checked when it was read.
 */
static Status
put_file(const Tar *t, const char *path, const char *name, const BackupFile *f)
{
	uint64_t bytes, written = 0;
	uint32_t crc = 0;
	Status st, closed;
	int fd;

	KV_TRY(store_open(path, &fd));
	st = fs_size(fd, &bytes);
	if (st == ST_OK)
		st = put_head(t, name, bytes);
	if (st == ST_OK)
		st = put_pieces(t, fd, &written, &crc);
	closed = fs_close(fd);
	KV_TRY(st);
	KV_TRY(closed);
	if (written != bytes || (f != NULL && (bytes != f->bytes || crc != f->crc)))
		return status_fail(ST_CORRUPT, "\"%s\" is damaged: the archive that was begun is of no use", path);
	return ST_OK;
}

static Status
put_set(const Tar *t, const BackupSet *set)
{
	static const uint8_t zeros[BLOCK];
	char name[100], file[SET_NAME_MAX];
	Buf bytes = { 0 };
	Status st = set_encode(set, &bytes);

	set_file_name(set, file);
	snprintf(name, sizeof name, REPO_SETS "/%s", file);
	if (st == ST_OK)
		st = put_head(t, name, bytes.len);
	if (st == ST_OK)
		st = buf_append(&bytes, zeros, (BLOCK - bytes.len % BLOCK) % BLOCK);
	if (st == ST_OK)
		st = t->to->write(t->to->arg, bytes.data, bytes.len);
	buf_free(&bytes);
	return st;
}

static Status
put_all(const Repo *r, const Backup *b, const BackupSet *set, const BackupSink *to)
{
	static const uint8_t end[2 * BLOCK];
	Tar t = { r, b, to };
	char path[FS_PATH_MAX], name[100];

	KV_TRY(backup_expect(r, b, NULL, 0));
	for (size_t i = 0; i < b->nfiles; i++) {
		const BackupFile *f = &b->files[i];

		backup_file_path(r, b, f->name, path);
		if (strchr(f->name, '.') != NULL)
			snprintf(name, sizeof name, REPO_FILES "/%s", f->name);
		else
			snprintf(name, sizeof name, REPO_BACKUPS "/%s/%s", b->id, f->name);
		KV_TRY(put_file(&t, path, name, f));
	}
	/* The file BACKUP comes last, as it does in the folder. */
	snprintf(name, sizeof name, REPO_BACKUPS "/%s/BACKUP", b->id);
	repo_path(r, "", name, path);
	KV_TRY(put_file(&t, path, name, NULL));
	if (set != NULL)
		KV_TRY(put_set(&t, set));
	return to->write(to->arg, end, sizeof end);
}

static Status
choose(const Repo *r, const Sets *sets, const BackupSet **set, Backup *out)
{
	size_t n;
	const ShardFolder *own = sets_folders(sets, &n);
	const SetMember *m;

	*set = sets_newest(sets, true);
	m = *set != NULL ? set_member(*set, own->cluster_id) : NULL;
	KV_TRY(repo_find(r, m != NULL ? set_base(own, m, true)->id : NULL, out));
	if (m == NULL && out->shard != 0)
		return status_fail(
			ST_USAGE,
			"\"%s\" has no backup that belongs together with the newest ones of the other shards: "
			"run kvctl backup first",
			r->root);
	return ST_OK;
}

Status
backup_tar(const Repo *r, const BackupSink *to)
{
	const BackupSet *set = NULL;
	Backup b = { .nfiles = 0 };
	Sets sets;
	Status st = sets_of_shard(r, &sets);

	if (st == ST_OK)
		st = choose(r, &sets, &set, &b);
	if (st == ST_OK)
		st = put_all(r, &b, set, to);
	backup_free(&b);
	sets_free(&sets);
	return st;
}
