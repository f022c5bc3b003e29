/*
 * archive_index.c - lists the files of archived log, and reads a backup's log and the archive as one stream.
 *
 * A restore to a point in time replays the log in a backup, and then the *archive*, the log that was copied since
 * (backup/archive.h). Its files are named by their first log position. The newest may end in half a record after a
 * kill. So the file STATE says how far the log was synced, which tells such an end from damage.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "backup/archive.h"
#include "backup_internal.h"
#include "ipc/logclock.h"
#include "common/coding.h"
#include "common/crc32c.h"

#define STATE_MAGIC "KVDLOGST"
#define STATE_FORMAT 1u
#define STATE_SIZE 56

void
archive_file_path(const Repo *r, Lsn from, char *out)
{
	char name[32];

	snprintf(name, sizeof name, "%016" PRIx64 ".kvl", from);
	repo_path(r, REPO_LOG, name, out);
}

/* ---- STATE: how much of it is certainly on disk */

Status
archive_write_state(const Repo *r, const uint8_t cluster_id[16], Lsn end, uint64_t until_ms)
{
	uint8_t p[STATE_SIZE] = { 0 };
	char path[FS_PATH_MAX];

	memcpy(p, STATE_MAGIC, 8);
	put_u32(p + 8, STATE_FORMAT);
	memcpy(p + 16, cluster_id, 16);
	put_u64(p + 32, end);
	put_u64(p + 40, until_ms);
	put_u32(p + 52, crc32c(0, p, 52));
	repo_path(r, REPO_LOG, ARCHIVE_STATE, path);
	return r->store->replace(path, p, sizeof p);
}

static Status
read_state(const char *root, Status (*fetch)(const char *path, char *local), ArchiveIndex *x)
{
	char path[FS_PATH_MAX], local[FS_PATH_MAX], *text;
	const uint8_t *p;
	size_t len;
	Status st;

	*x = (ArchiveIndex){ .n = 0 };
	snprintf(path, sizeof path, "%.480s/" REPO_LOG "/" ARCHIVE_STATE, root);
	st = fetch(path, local);
	if (st == ST_OK)
		st = fs_read_file(local, 4096, &text, &len);
	if (st == ST_NOT_FOUND)
		return ST_OK;
	KV_TRY(st);
	p = (const uint8_t *) text;
	if (len != STATE_SIZE || memcmp(p, STATE_MAGIC, 8) != 0 || get_u32(p + 52) != crc32c(0, p, 52))
		st = status_fail(ST_CORRUPT,
						 "\"%s\" is damaged. Without it the archived log is taken as it is: remove it", path);
	else if (get_u32(p + 8) != STATE_FORMAT)
		st = status_fail(ST_FOREIGN, "\"%s\" has format %u, this program knows %u: use a newer one", path,
						 get_u32(p + 8), STATE_FORMAT);
	if (st == ST_OK) {
		x->synced = get_u64(p + 32);
		x->until_ms = get_u64(p + 40);
	}
	free(text);
	return st;
}

Status
archive_progress(const char *root, ArchiveIndex *out)
{
	return read_state(root, store_of(root)->fetch_newest, out);
}

/* ---- files */

static Status
collect_file(void *arg, const char *name)
{
	ArchiveFile f = { .from = strtoull(name, NULL, 16) };

	return repo_is_numbered(name, ".kvl") ? buf_append(arg, &f, sizeof f) : ST_OK;
}

static int
file_order(const void *a, const void *b)
{
	Lsn x = ((const ArchiveFile *) a)->from, y = ((const ArchiveFile *) b)->from;

	return (x > y) - (x < y);
}

static Status
measure(const Repo *r, ArchiveFile *f)
{
	char path[FS_PATH_MAX];
	uint64_t bytes = 0;

	archive_file_path(r, f->from, path);
	KV_TRY(r->store->size(path, &bytes));
	f->end = f->from + (bytes > LOG_FILE_HEAD ? bytes - LOG_FILE_HEAD : 0);
	return ST_OK;
}

static Status
list_files(const Repo *r, ArchiveIndex *out)
{
	char path[FS_PATH_MAX];
	ARRAY_OF(ArchiveFile) files = { 0 };
	Status st;

	repo_path(r, REPO_LOG, "", path);
	st = store_list(path, collect_file, &files);
	out->files = files.items;
	if (st == ST_NOT_FOUND)
		return ST_OK;
	KV_TRY(st);
	out->n = ARRAY_COUNT(files);
	if (out->n > 0)
		qsort(out->files, out->n, sizeof(ArchiveFile), file_order);
	for (size_t i = 0; i < out->n; i++)
		KV_TRY(measure(r, &out->files[i]));
	return ST_OK;
}

/* STATE is read first, because a running archive writes it after the log that it describes. */
Status
archive_index(const Repo *r, ArchiveIndex *out)
{
	char path[FS_PATH_MAX];

	KV_TRY(read_state(r->root, r->store->fetch, out));
	KV_TRY(list_files(r, out));
	if (out->synced <= (out->n > 0 ? out->files[out->n - 1].end : 0))
		return ST_OK;
	/* Try again, because the store may remember the files from before STATE was read. */
	archive_index_free(out);
	repo_path(r, REPO_LOG, "", path);
	KV_TRY(r->store->refresh(path));
	return list_files(r, out);
}

Status
archive_expect(const Repo *r, const ArchiveIndex *x, size_t first)
{
	char path[FS_PATH_MAX];
	Buf paths = { 0 };
	Status st = ST_OK;

	for (size_t i = first; st == ST_OK && i < x->n; i++) {
		archive_file_path(r, x->files[i].from, path);
		st = buf_append(&paths, path, strlen(path) + 1);
	}
	if (st == ST_OK)
		st = r->store->expect(slice_buf(&paths));
	buf_free(&paths);
	return st;
}

void
archive_index_free(ArchiveIndex *x)
{
	free(x->files);
	x->files = NULL;
	x->n = 0;
}

/* Returns the archive's file that has the log from the position `at` on, or NULL if none has. */
static const ArchiveFile *
file_behind(const ArchiveIndex *x, Lsn at)
{
	size_t low = 0, high = x->n;

	while (low < high) {
		size_t middle = low + (high - low) / 2;

		if (x->files[middle].from <= at)
			low = middle + 1;
		else
			high = middle;
	}
	while (low-- > 0)
		if (x->files[low].end > at)
			return &x->files[low];
	return NULL;
}

Lsn
archive_reaches(const ArchiveIndex *x, Lsn at)
{
	const ArchiveFile *f;

	while ((f = file_behind(x, at)) != NULL)
		at = f->end;
	return at;
}

Status
archive_check_whole(const Repo *r, const ArchiveIndex *x, Lsn from)
{
	Lsn reached = archive_reaches(x, from), end = x->n > 0 ? x->files[x->n - 1].end : 0;

	end = x->synced > end ? x->synced : end;
	if (reached >= end)
		return ST_OK;
	return status_fail(
		ST_CORRUPT,
		"the archived log in \"%s/" REPO_LOG "\" ends at position %" PRIu64 ", but %s says %" PRIu64
		": a file is missing or cut off, so the newest writes cannot be restored. If this folder is a "
		"copy, copy it again",
		r->root, reached, end == x->synced ? "its STATE" : "a later file", end);
}

uint64_t
archive_complete_until(const ArchiveIndex *x, const Backup *b, Lsn end, uint64_t end_ms)
{
	uint64_t until = end_ms;

	if (end >= b->end && b->began_ms > until)
		until = b->began_ms;
	if (x->synced != 0 && end >= x->synced && x->until_ms > until)
		until = x->until_ms;
	return until;
}

/* ---- one stream */

/*
 * Sets *ms to the first point in time of a backup: the log time at the end of its tables. A server that was new has no
 * tables, so the time of its first record counts.
 */
Status
backup_first_timepoint(const Repo *r, const Backup *b, uint64_t *ms)
{
	char path[FS_PATH_MAX];
	WalRecord record;
	Slice raw;
	LogFile f;
	Status st;

	*ms = logclock_shift(b->log_time, -b->clock_offset);
	if (*ms != 0)
		return ST_OK;
	*ms = b->began_ms;
	backup_file_path(r, b, BACKUP_LOG, path);
	KV_TRY(wal_offline(&b->control));
	KV_TRY(log_file_read(path, &f));
	st = log_file_next(&f, &record, &raw, NULL);
	if (st == ST_OK)
		*ms = logclock_shift(record.header.log_time, -b->clock_offset);
	log_file_end(&f);
	return st == ST_NOT_FOUND ? ST_OK : st;
}

Status
log_chain_open(LogChain *c, const Repo *r, const Backup *b, const ArchiveIndex *index)
{
	char path[FS_PATH_MAX];

	*c = (LogChain){ .repo = r, .index = index };
	backup_file_path(r, b, BACKUP_LOG, path);
	KV_TRY(log_file_read(path, &c->file));
	c->open = true;
	c->now = c->file.from;
	return ST_OK;
}

/*
 * Reads the next record of the current file. An incomplete one counts as the end only in the unsynced part of the
 * archive's newest file.
 */
static Status
next_here(LogChain *c, WalRecord *out, Slice *raw)
{
	const ArchiveIndex *x = c->index;
	bool growing = c->archived != 0 && c->archived == x->files[x->n - 1].from && c->file.now.at >= x->synced,
		 torn;

	return log_file_next(&c->file, out, raw, growing ? &torn : NULL);
}

/* Switches to the archive's file that continues at the current position. Returns NOT_FOUND if there is none. */
static Status
go_over(LogChain *c)
{
	const ArchiveFile *f = file_behind(c->index, c->now.at);
	uint8_t cluster[16];
	char path[FS_PATH_MAX];
	WalRecord r;
	Slice raw;

	/* The rest of this log file is cut off. */
	if (f == NULL || f->from == c->archived)
		return ST_NOT_FOUND;
	if (c->archived == 0)
		KV_TRY(archive_expect(c->repo, c->index, (size_t) (f - c->index->files)));
	memcpy(cluster, c->file.cluster_id, sizeof cluster);
	log_chain_close(c);
	archive_file_path(c->repo, f->from, path);
	KV_TRY(log_file_read(path, &c->file));
	c->open = true;
	c->archived = f->from;
	while (c->file.now.at < c->now.at)
		KV_TRY(next_here(c, &r, &raw));
	if (c->file.now.at != c->now.at || c->file.now.term != c->now.term ||
		memcmp(cluster, c->file.cluster_id, 16) != 0)
		return status_fail(ST_CORRUPT, "\"%s\" does not go on from log position %" PRIu64, path, c->now.at);
	return ST_OK;
}

Status
log_chain_next(LogChain *c, WalRecord *out, Slice *raw)
{
	Status st = next_here(c, out, raw);

	while (st == ST_NOT_FOUND) {
		KV_TRY(go_over(c));
		st = next_here(c, out, raw);
	}
	if (st == ST_OK)
		log_point_pass(&c->now, out);
	return st;
}

void
log_chain_close(LogChain *c)
{
	if (c->open)
		log_file_end(&c->file);
	c->open = false;
}
